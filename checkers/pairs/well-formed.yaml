- anomaly: ill-formed-time
  verdict: unknown
  ops:
    - [0, invoke, read, x, null]
    - [0, ok, read, x, null]
  change: {1: [0, ok, read, x, null, {time_ms: -1}]}
- anomaly: ill-formed-busy
  verdict: unknown
  ops:
    - [0, invoke, read, x, null]
    - [1, invoke, read, x, null]
  change: {1: [0, invoke, read, x, null]}
- anomaly: ill-formed-answer
  verdict: unknown
  ops:
    - [0, invoke, read, x, null]
    - [0, ok, read, x, 1]
  change: {1: [0, ok, read, y, 1]}
- anomaly: ill-formed-retired
  verdict: unknown
  ops:
    - [0, invoke, read, x, null]
    - [0, ok, read, x, null]
    - [0, invoke, read, x, null]
  change: {1: [0, info, read, x, null]}
- anomaly: ill-formed-fault
  verdict: unknown
  ops:
    - [nemesis, info, kill, null, {fault: 0, phase: start}]
    - [nemesis, info, kill, null, {fault: 0, phase: stop}]
    - [nemesis, info, kill, null, {fault: 1, phase: start}]
  change: {2: [nemesis, info, kill, null, {fault: 0, phase: start}]}
- anomaly: ill-formed-open
  verdict: unknown
  options: {whole: true}
  ops:
    - [0, invoke, read, x, null]
    - [0, ok, read, x, null]
  change: {1: null}
- anomaly: ill-formed-index
  verdict: unknown
  ops:
    - [0, invoke, read, x, null]
    - [0, ok, read, x, null]
  change: {1: [0, ok, read, x, null, {index: 5}]}
