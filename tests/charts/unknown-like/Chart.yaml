apiVersion: v2
name: mq
version: 1.2.0
appVersion: 4.0.5
description: A chart of no known family, which `init --from-release` must refuse
