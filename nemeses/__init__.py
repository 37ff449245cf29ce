"""Nemeses: the faults of a run as data, the nodes that they hit, and how they are applied and healed.

| module | what |
|---|---|
| ``port`` | the interfaces through which faults act on a cluster, such as ``ProcessPort`` and ``NetworkPort`` |
| ``fault`` | ``Fault``: one fault of a schedule, as data; ``Trigger``: the event that it waits for |
| ``schedule`` | generates, loads and saves fault schedules |
| ``aiming`` | faults that name groups or nodes, such as ``kill:worker`` |
| ``turns`` | the schedule of an application, whose faults take turns |
| ``durations`` | faults whose name says how long they last, such as ``kill:db:30s`` |
| ``services`` | how nodes depend on each other, for ``start-order`` and ``second-failure`` |
| ``targets`` | the nodes that a fault hits, chosen when it acts |
| ``family`` | ``Family``: a fault type, such as partition; ``Shape``: a variant, such as one-way |
| ``partition``, ``link``, ``kill``, ``power_loss``, ``pause``, ``clock`` | one family of faults in each |
| ``disk``, ``resource``, ``byzantine``, ``membership`` | one family of faults in each |
| ``lose_reply`` | lost replies |
| ``upgrade`` | restarts on another version of a protocol |
| ``step``, ``request`` | faults at single steps, and requests at critical moments; mostly in simulation |
| ``crash_points`` | the variants of ``step`` for real programs |
| ``types``, ``variants`` | fault types and variants that register themselves, one in each file |
| ``crash`` | what ``kill``, ``power_loss`` and ``pause`` share |
| ``user_file`` | families that users write in files of their own |
| ``registry`` | looks up built-in and plugin families by name |
| ``links`` | compact sets of network links |
| ``phrases`` | helpers that phrase faults for a report |
| ``draws`` | the interface of the random stream that faults draw from |
"""

from splitbrain_loader import installations, old_imports

__path__ = installations.search_path(__name__, __path__)
old_imports.install()
