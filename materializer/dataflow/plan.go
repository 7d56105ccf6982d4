package dataflow

import "kalamlog.dev/kalam/materializer/dataflow/flowplan"

// Plan is the stored form of a query.
type Plan struct {
	Version int            `json:"version"`
	Root    *flowplan.Node `json:"root"`

	Lateness *Lateness    `json:"lateness,omitempty"`
	Inherits *Inheritance `json:"inherits,omitempty"`
}
