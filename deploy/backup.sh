#!/usr/bin/env bash
# Adds a snapshot of a running mesh to a folder. docs/operate/backups.md says what it keeps.
#
#   deploy/backup.sh FOLDER
exec shoal backup "$@"
