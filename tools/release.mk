# Packages and releases.

.PHONY: need-static deb rpm source-archive dist check-packages check-reproducible

# These packages declare no dependency on libraries.
need-static:
	@[ $(LINKAGE) = static ] || { echo 'primgr: packages contain the static binary: add LINKAGE=static' >&2; exit 1; }

deb: need-static $(BIN) ## build the Debian package in build/; ARCH=arm64 for another processor
	@tools/make-package deb $(BIN) $(ARCH)
rpm: need-static $(BIN) ## build the RPM package in build/; ARCH=arm64 for another processor
	@$(TOOLCHAIN) tools/prerequisites --sudo require rpmbuild
	@tools/make-package rpm $(BIN) $(RPM_ARCH)

SOURCE_ARCHIVE = $(TOP)/primgr-$(VERSION).tar.gz
source-archive: $(TOP)/src/httplib.from $(TOP)/src/postgresql.from ## make build/primgr-VERSION.tar.gz, which builds without a network
	@tools/make-source-archive $(SOURCE_ARCHIVE)

dist: need-static source-archive ## make the files of a release in build/dist, for each architecture that can be built here
	+@tools/make-dist $(TOP)/dist $(SOURCE_ARCHIVE) $(MACHINE) $(CROSS)

check-packages: need-static primgr ## try the packages in throwaway Debian 12 and 13 roots: install, upgrade, remove, purge
	@deploy/try-packages

check-reproducible: primgr ## build again in another directory, and compare the bytes
	@tools/check-reproducible
