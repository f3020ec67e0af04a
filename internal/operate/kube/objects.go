package kube

import (
	"slices"
	"time"
)

// The fields of Kubernetes objects that an [Updater] reads. encoding/json matches their names
// without regard to case.

type metadata struct {
	Name, UID, ResourceVersion string
	Generation                 int64
	Labels, Annotations        map[string]string
	CreationTimestamp          time.Time
	DeletionTimestamp          time.Time
}

type statefulSet struct {
	Metadata metadata
	Spec     struct {
		Replicas       int
		UpdateStrategy struct{ Type string }
	}
	Status struct {
		ObservedGeneration int64
		UpdateRevision     string
	}
}

// nodePod is the pod of a node.
type nodePod struct {
	Metadata metadata
	Status   struct {
		PodIP             string
		Conditions        []condition
		ContainerStatuses []containerStatus
	}
	missing  bool // it does not exist, so only its name is set
	outdated bool // it was not created from its StatefulSet's current template
}

type condition struct {
	Type, Status       string
	LastTransitionTime time.Time
}

type containerStatus struct {
	Name    string
	Started bool // it runs, and has passed its startup probe
	State   struct{ Running *struct{} }
}

// nodeContainer is the name of the container that runs repld.
const nodeContainer = "repld"

func (p nodePod) name() string { return p.Metadata.Name }

// leaving reports whether the pod is terminating, or has yet to be recreated.
func (p nodePod) leaving() bool { return p.missing || !p.Metadata.DeletionTimestamp.IsZero() }

// readiness returns the condition Ready, which a pod lacks until it is scheduled.
func (p nodePod) readiness() condition {
	if i := slices.IndexFunc(p.Status.Conditions, func(c condition) bool { return c.Type == "Ready" }); i >= 0 {
		return p.Status.Conditions[i]
	}
	return condition{LastTransitionTime: p.Metadata.CreationTimestamp}
}

func (p nodePod) ready() bool { return !p.leaving() && p.readiness().Status == "True" }

// container returns the status of the node's container, which is zero if there is none yet.
func (p nodePod) container() containerStatus {
	if i := slices.IndexFunc(p.Status.ContainerStatuses, func(c containerStatus) bool { return c.Name == nodeContainer }); i >= 0 {
		return p.Status.ContainerStatuses[i]
	}
	return containerStatus{}
}
