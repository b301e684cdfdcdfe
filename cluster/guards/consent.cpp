#include "cluster/guards/consent.hpp"

namespace primgr {

Consent judge_consent(const Invocation& invocation, Loss loss, bool deserves_question) {
  const bool names_rewind = invocation.named == Repair::rejoin || invocation.named == Repair::clone;
  const bool is_covered = loss <= (names_rewind ? Loss::last_commits : Loss::none);
  if (invocation.unattended) return is_covered ? Consent::given : Consent::missing;
  if (invocation.yes) return Consent::given;
  // A habitual "y" must not be enough for this.
  if (loss >= Loss::own_timeline) return Consent::missing;
  if (!invocation.named) return invocation.is_interactive ? Consent::ask : Consent::missing;
  if (!is_covered) return invocation.can_ask ? Consent::ask : Consent::missing;
  return invocation.is_interactive && deserves_question ? Consent::ask : Consent::given;
}

}  // namespace primgr
