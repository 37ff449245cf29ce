"""Tendermint (Buchman, Kwon, Milosevic, "The latest gossip on BFT consensus", arXiv 1807.04938).

| module | what |
|---|---|
| `messages` | network messages, log records, and their encoding for signing |
| `core` | an honest member: handles events, answers clients, helps others to catch up |
| `rules` | the paper's consensus rules |
| `config` | the parameters of a chain |
| `tally` | counts votes and detects quorums |
| `backlog` | buffers messages for future rounds and heights |
| `ledger` | decided values, and the resulting state |
| `state_sync` | fetches the state from others after a long absence |
| `allowance`, `transfers` | what a peer can make a member send; the time and the repeats of large messages |
| `pool`, `sessions` | the mempool; request deduplication |
| `member` | wraps a core: verifies the messages that come in, signs those that go out |
| `keys`, `ed25519` | the keys of members and clients; signatures |
| `vote_log` | remembers signed statements, and finds contradictions between them |
| `lies`, `bugs` | Byzantine behaviours specific to Tendermint; its planted bugs |
| `improviser` | a Byzantine node that says anything that its key allows |
| `system` | protocol metadata for the harness |
"""
