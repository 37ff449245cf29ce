- anomaly: hang
  ops: []
  trace:
    - [n0, started, {}]
    - [n0, role, {role: leader, term: 1}]
  trace_change: {1: [n0, hang, {traceback: [{file: protocol.py, line: 40, function: handle, code: "while self.pending:"}]}]}
