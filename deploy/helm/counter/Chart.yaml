apiVersion: v2
name: counter
description: An example of an application that depends on repld
version: 1.0.0
dependencies:
  - {name: repld, version: ">=0.10.0", repository: "file://../repld"}
