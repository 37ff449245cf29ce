x-server: &server
  image: splitbrain-base
  command: [python3, /server.py, 0.0.0.0]
  volumes: ["./server.py:/server.py:ro"]
  expose: [9000]
  mem_limit: 300m

x-variables: &variables
  SPLITBRAIN_MEMBERS: east=east,west=west,north=north
  SPLITBRAIN_DATA: /tmp

services:
  east: {<<: *server, environment: {<<: *variables, SPLITBRAIN_NODE: east}}
  west: {<<: *server, environment: {<<: *variables, SPLITBRAIN_NODE: west}}
  north: {<<: *server, environment: {<<: *variables, SPLITBRAIN_NODE: north}}
