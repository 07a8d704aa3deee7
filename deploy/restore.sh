#!/usr/bin/env bash
# Fills an empty mesh from a folder that backup.sh has made, also that of 0.4.0.
#
#   deploy/restore.sh FOLDER
#   deploy/restore.sh FOLDER --resume    goes on after an error or an interruption
exec shoal restore "$@"
