"""What every step of an honest Tendermint node must satisfy. The simulator checks it (``System.step_invariants``).

The proofs of the paper rest on each vote following its rule. A wrong vote seldom does visible harm, because the other
nodes outvote it, so these checks look at the vote itself. They keep their own account of what a node has heard and
logged, from its events and effects, and share no logic with the rules.

Progress rests on single steps too. A node that omits one is usually rescued by a retry or by another peer, and stalls
only against a persistent adversary. ``CatchUp``, ``Timeouts`` and ``Duties`` therefore check those steps.
``Recovery`` checks what a restart would do.

A requirement is an assertion, and a choice of this design calls ``departs`` (nodes/design_choices.py).
Declarations (nodes/declarations.py) are checked only in the steps that can change their values, which is cheaper.

| part of ``Duties`` | what must hold |
|---|---|
| authenticity, evidence | nothing forged is recorded or sent, nothing honest refused; only offenses are reported |
| holdings | nothing forged, outdated or far ahead is kept |
| progress | votes are counted once, also after a restart; enabled rules have fired; each wait has a timer |
| delivery | statuses are true and regular; a peer gets what its status calls for, and no needless large copy |
| clients | a request stays queued until it is decided and answered; only overload rejects one, and it does |
| history | the log leads to the ledger; snapshots are taken, certified, lent and pruned when they are due |
| download | a certified offer starts a download, which retries, leaves a dead snapshot and keeps true chunks |

Keep all modules in this package: a hunt counts those next to the core as part of the protocol's coverage.
"""

from nodes.bft.invariants.catch_up import CatchUp, Responses
from nodes.bft.invariants.duties import Duties
from nodes.bft.invariants.execution import Execution
from nodes.bft.invariants.recovery import Recovery
from nodes.bft.invariants.timeouts import Timeouts
from nodes.bft.invariants.voting import Voting

__all__ = ["CatchUp", "Duties", "Execution", "Recovery", "Responses", "Timeouts", "Voting"]
