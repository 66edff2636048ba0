#!/bin/sh
# For any other CI system, or a cron job. Applies the profile if anything changed, then verifies the result.
# Requires mqctl, helm and kubectl on PATH, a kubeconfig, and any sources listed under `credentials` in the profile.
set -eu

mqctl install prodmq --yes --timeout 15m
mqctl status prodmq
