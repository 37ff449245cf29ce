#!/bin/sh
# start.sh HOW DIRECTORY: start the witness in the way HOW.
program=$(dirname "$0")/program.py
case $1 in
  script) python3 -S "$program" ;;
  daemon) setsid --fork python3 -S "$program" ;;
  forking) exec python3 -S "$program" forking ;;
  no-environment) # clock faults cannot reach it
    env -i PATH="$PATH" SPLITBRAIN_DATA="$SPLITBRAIN_DATA" SPLITBRAIN_NODE="$SPLITBRAIN_NODE" \
      SPLITBRAIN_MEMBERS="$SPLITBRAIN_MEMBERS" python3 -S "$program" ;;
  files-elsewhere) # power losses and disk faults cannot reach it
    mkdir -p "$2"
    SPLITBRAIN_DATA=$2 python3 -S "$program" ;;
esac
