apiVersion: v2
name: repld
description: Redis-compatible, disk-based database with synchronous replication and automatic failover
type: application
version: 0.10.0
appVersion: 0.10.0
