"""Checkers for Byzantine fault tolerant (BFT) clusters: honest members must agree, and liars must be exposed.

| module | what |
|---|---|
| statement | signed proposals and votes, and the pairs that prove misbehaviour |
| signatures | verifying signatures; the only module that needs the package ``cryptography`` |
| testimony | the base of checkers that use the traces of honest members alone |
| agreement | honest members must decide the same, properly signed values |
| accountability | every fork must expose more liars than are tolerated, and no honest member may be accused |
| rounds | a bound on the rounds that a decision takes while nothing disturbs the network |
| evidence | a self-contained file that proves misbehaviour |

Formats: nodes/bft/README.md.
"""
