- anomaly: unordered
  ops: &two
    - [0, invoke, put, x, 1]
    - [0, ok, put, x, {revision: 1}]
    - [0, invoke, put, x, 2]
    - [0, ok, put, x, {revision: 2}]
    - [1, invoke, watch, x, {watch: w, from: 1}]
    - [1, ok, watch, x, {events: [{revision: 1, key: x, value: 1}, {revision: 2, key: x, value: 2}]}]
  change: {5: [1, ok, watch, x, {events: [{revision: 2, key: x, value: 2}, {revision: 1, key: x, value: 1}]}]}
- anomaly: duplicate-event
  ops: *two
  change:
    5: [1, ok, watch, x, {events: [{revision: 1, key: x, value: 1}, {revision: 1, key: x, value: 1}, {revision: 2, key: x, value: 2}]}]
- anomaly: missed-event
  ops: *two
  change: {5: [1, ok, watch, x, {events: [{revision: 2, key: x, value: 2}]}]}
- anomaly: resume-gap         # it is resumed from revision 2 and begins with 3
  ops:
    - [0, invoke, put, x, 1]
    - [0, ok, put, x, {revision: 1}]
    - [1, invoke, watch, x, {watch: w, from: 1}]
    - [1, ok, watch, x, {events: [{revision: 1, key: x, value: 1}]}]
    - [0, invoke, put, x, 2]
    - [0, ok, put, x, {revision: 2}]
    - [0, invoke, put, x, 3]
    - [0, ok, put, x, {revision: 3}]
    - [1, invoke, watch, x, {watch: w, from: 2}]
    - [1, ok, watch, x, {events: [{revision: 2, key: x, value: 2}, {revision: 3, key: x, value: 3}]}]
  change: {9: [1, ok, watch, x, {events: [{revision: 3, key: x, value: 3}]}]}
- anomaly: before-start
  ops: *two
  change: {4: [1, invoke, watch, x, {watch: w, from: 2}]}
- anomaly: split-revision     # the write of y was never answered: at which revision it is only the watch says
  ops:
    - [0, invoke, put, x, 1]
    - [0, ok, put, x, {revision: 1}]
    - [0, invoke, put, y, 2]
    - [1, invoke, watch, null, {watch: w, from: 1}]
    - [1, ok, watch, null, {events: [{revision: 1, key: x, value: 1}]}]
    - [1, invoke, watch, null, {watch: w}]
    - [1, ok, watch, null, {events: [{revision: 2, key: y, value: 2}]}]
  change: {6: [1, ok, watch, null, {events: [{revision: 1, key: y, value: 2}]}]}
- anomaly: broken-bookmark
  ops:
    - [0, invoke, put, x, 1]
    - [1, invoke, watch, x, {watch: w, from: 1}]
    - [1, ok, watch, x, {events: [], bookmark: 0}]
    - [1, invoke, watch, x, {watch: w}]
    - [1, ok, watch, x, {events: [{revision: 1, key: x, value: 1}]}]
  change: {2: [1, ok, watch, x, {events: [], bookmark: 1}]}
- anomaly: wrong-previous
  ops:
    - [0, invoke, put, x, 1]
    - [0, ok, put, x, {revision: 1}]
    - [0, invoke, delete, x, null]
    - [0, ok, delete, x, {revision: 2}]
    - [1, invoke, watch, x, {watch: w, from: 1}]
    - [1, ok, watch, x, {events: [{revision: 1, key: x, value: 1}, {type: delete, revision: 2, key: x, previous: 1}]}]
  change:
    5: [1, ok, watch, x, {events: [{revision: 1, key: x, value: 1}, {type: delete, revision: 2, key: x, previous: 3}]}]
- anomaly: wrong-event
  ops: *two
  change: {5: [1, ok, watch, x, {events: [{revision: 1, key: x, value: 1}, {revision: 2, key: x, value: 1}]}]}
- anomaly: phantom-event      # the write of 2 was never answered, so it may have happened; one of 3 nobody asked for
  ops:
    - [0, invoke, put, x, 2]
    - [1, invoke, watch, x, {watch: w, from: 1}]
    - [1, ok, watch, x, {events: [{revision: 1, key: x, value: 2}]}]
  change: {2: [1, ok, watch, x, {events: [{revision: 1, key: x, value: 3}]}]}
- anomaly: conflicting-event
  ops:
    - [0, invoke, put, x, 2]
    - [3, invoke, put, x, 3]
    - [1, invoke, watch, x, {watch: v, from: 1}]
    - [1, ok, watch, x, {events: [{revision: 1, key: x, value: 2}]}]
    - [1, invoke, watch, x, {watch: w, from: 1}]
    - [1, ok, watch, x, {events: [{revision: 1, key: x, value: 2}]}]
  change: {5: [1, ok, watch, x, {events: [{revision: 1, key: x, value: 3}]}]}
