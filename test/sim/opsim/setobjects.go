package opsim

import "time"

// These are the fields of Kubernetes' objects that the model keeps.

type objectMeta struct {
	Name        string            `json:"name,omitempty"`
	UID         string            `json:"uid,omitempty"`
	Version     int               `json:"resourceVersion,string"`
	Generation  int               `json:"generation,omitempty"`
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
	Finalizers  []string          `json:"finalizers,omitempty"`
	Owners      []objectOwner     `json:"ownerReferences,omitempty"`
	DeletedAt   time.Time         `json:"deletionTimestamp,omitzero"`
	// GraceSeconds of a deleted pod becomes 0 when its kubelet is done with it.
	GraceSeconds int `json:"deletionGracePeriodSeconds,omitempty"`
}

type objectOwner struct {
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	Controller bool   `json:"controller"`
}

type claimObject struct {
	Meta objectMeta `json:"metadata"`
}

type setObject struct {
	Meta objectMeta `json:"metadata"`
	Spec struct {
		Replicas int    `json:"replicas"`
		Policy   string `json:"podManagementPolicy"`
		Template struct {
			Spec podSpec `json:"spec"`
		} `json:"template"`
		Claims []claimObject `json:"volumeClaimTemplates"`
	} `json:"spec"`
	Status struct {
		Observed int `json:"observedGeneration"`
	} `json:"status"`
}

type podSpec struct {
	Node       string           `json:"nodeName,omitempty"`
	Scheduler  string           `json:"schedulerName,omitempty"`
	Containers [1]containerSpec `json:"containers"`
}

type containerSpec struct {
	Name    string        `json:"name"`
	Image   string        `json:"image"`
	Command []string      `json:"command"`
	Env     []envVariable `json:"env,omitempty"`
	Mounts  []volumeMount `json:"volumeMounts,omitempty"`
}

type envVariable struct {
	Name string `json:"name"`
	From struct {
		Field struct {
			Path string `json:"fieldPath"`
		} `json:"fieldRef"`
	} `json:"valueFrom"`
}

type volumeMount struct {
	Name string `json:"name"`
	Path string `json:"mountPath"`
}

// podStatus is comparable, so that a kubelet knows whether it has anything to report.
type podStatus struct {
	Phase      string             `json:"phase,omitempty"`
	Conditions [1]podCondition    `json:"conditions,omitzero"`
	Containers [1]containerStatus `json:"containerStatuses,omitzero"`
}

type podCondition struct {
	Type   string `json:"type"`
	Status string `json:"status"`
}

type containerStatus struct {
	Name  string `json:"name"`
	ID    string `json:"containerID,omitempty"`
	State struct {
		Running    containerState `json:"running,omitzero"`
		Waiting    containerState `json:"waiting,omitzero"`
		Terminated containerState `json:"terminated,omitzero"`
	} `json:"state"`
}

type containerState struct {
	Reason    string    `json:"reason,omitempty"`
	StartedAt time.Time `json:"startedAt,omitzero"`
}
