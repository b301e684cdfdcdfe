# Builds primgr from the source archive, linked to the system's libpq and OpenSSL: rpmbuild -tb primgr-VERSION.tar.gz
# `make rpm` defines the macro "staged" instead, and packs the static binary that it has built.
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w6.xzdio

Name:      primgr
Version:   %{version_}
Release:   1
Summary:   Health-check agent for PostgreSQL clusters managed by repmgr
License:   PostgreSQL
Requires(pre): /usr/sbin/useradd
%if %{defined staged}
%global __os_install_post %{nil}
AutoReqProv: no
%else
Source0:   primgr-%{version}.tar.gz
BuildRequires: gcc-c++ >= 16
BuildRequires: make
BuildRequires: json-devel
BuildRequires: pkgconfig(libpq) >= 13
BuildRequires: pkgconfig(openssl) >= 3.0
Provides:  bundled(cpp-httplib)
# The examples' interpreters are not dependencies.
%global __requires_exclude_from ^/usr/share/doc/
%endif

%description
primgr runs beside PostgreSQL on every node of a repmgr cluster and reports the
node's role over HTTP, so that a load balancer such as HAProxy can route
clients. A primary receives traffic only while a quorum of the nodes in its
site votes for it, which prevents split brain at the load balancer.

%if %{undefined staged}
%prep
%setup -q

%build
%{?set_build_flags}
make %{?_smp_mflags} LINKAGE=shared
%endif

%install
%if %{defined staged}
cp -a %{staged}/. %{buildroot}/
%else
tools/stage-package rpm primgr %{buildroot}
%endif

%pre
getent passwd primgr >/dev/null ||
  useradd --system --user-group --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin primgr

%post
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
if [ "$1" -eq 1 ]; then
  echo 'primgr: for the health check alone, run as root: primgr --install'
  echo 'primgr: for a managed node, with automatic failover, run as root instead: primgr --setup'
  echo 'primgr: on the host of HAProxy, run as root: primgr --haproxy NODE'
fi

%preun
if [ "$1" -eq 0 ] && [ -d /run/systemd/system ]; then
  systemctl --quiet disable --now primgr.service
  systemctl --quiet stop 'primgr@*.service'
  systemctl --quiet disable primgr@.service
fi
:

%postun
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
[ "$1" -gt 0 ] || rm -rf /run/primgr /var/lib/primgr /var/lib/primgr-nodes*

# Restarts each daemon that runs, if this program accepts its configuration: a reload begins with --check-config.
%posttrans
[ -d /run/systemd/system ] || exit 0
refused=
for unit in $(systemctl list-units --plain --no-legend --state=active primgr.service 'primgr@*.service' | cut -d ' ' -f 1); do
  if systemctl reload "$unit"; then systemctl try-restart "$unit"; else refused="$refused $unit"; fi
done
[ "$refused" ] || exit 0
cat >&2 <<REFUSED
primgr: this version refuses the configuration of:$refused
primgr: a running daemon was not restarted, so it still runs the previous version.
primgr: to see the error, run journalctl -u ${refused##* }, or primgr --check-config (for an instance, with --config /etc/primgr/NAME.conf)
primgr: correct the configuration, and then run: systemctl restart$refused
REFUSED
exit 1

%files
%defattr(-,root,root)
%config(noreplace) /etc/primgr.conf
/usr/bin/primgr
%dir /etc/primgr
/usr/lib/systemd/system/primgr.service
/usr/lib/systemd/system/primgr@.service
/usr/share/primgr
/usr/share/bash-completion/completions/primgr
/usr/share/man/man8/primgr.8.gz
%doc /usr/share/doc/primgr
