// Package alarms tracks conditions that need an operator's attention. [Registry] holds the alarms
// of this node. [ClusterMonitor] detects cluster-wide alarms, which only one node reports. Raising
// and clearing an alarm are recorded in the event journal, which triggers the operator's hook.
package alarms
