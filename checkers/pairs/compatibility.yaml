- anomaly: undecodable-message
  ops: []
  trace: &trace
    - [n0, started, {}]
    - [n1, started, {}]
    - [n0, compatibility, {changes: 1, messages: {vote: 2}, records: {hard: 1}}]
  trace_change:
    1: [n1, incompatible, {problem: undecodable, what: message, tag: vote, field: term, writer: new, reader: old, src: n0}]
- anomaly: undecodable-record
  ops: []
  trace: *trace
  trace_change:
    1: [n1, incompatible, {problem: undecodable, what: record, tag: hard, field: "", writer: old, reader: new, src: n1}]
- anomaly: dropped-field
  ops: []
  trace: *trace
  trace_change:
    1: [n1, incompatible, {problem: dropped, what: message, tag: vote, field: lease, writer: old, reader: new, src: n0}]
- anomaly: moved-field
  ops: []
  trace: *trace
  trace_change:
    1: [n1, incompatible, {problem: moved, what: record, tag: hard, field: term, writer: old, reader: new, src: n1}]
