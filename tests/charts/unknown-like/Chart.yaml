apiVersion: v2
name: mq
version: 1.2.0
appVersion: 4.0.5
description: For mqctl's tests - a chart of nobody's family, with names, keys and labels of its own, around the official image
