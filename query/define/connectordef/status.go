package connectordef

import "kalamlog.dev/kalam/materializer"

// State is what a connector is doing.
type State string

// The states.
const (
	Starting State = "starting"
	Copying  State = "copying"
	Running  State = "running"
	Degraded State = "degraded" // some tables have an error, and the others go on
	Retrying State = "retrying"
	Stopped  State = "stopped" // by an error, until it is altered
	Paused   State = "paused"  // it is not active
)

// Status is the last report of a connector. The node that runs it stores it about once a second.
type Status struct {
	Epoch  uint64 `json:"epoch"` // of the definition
	Node   uint64 `json:"node"`
	State  State  `json:"state"`
	Detail string `json:"detail,omitempty"` // the progress of a copy
	Error  string `json:"error,omitempty"`
	Hint   string `json:"hint,omitempty"`

	Measured   bool    `json:"measured"` // this run has set the lag
	Lag        int64   `json:"lag"`      // in bytes of WAL, records or jobs
	LagSeconds float64 `json:"lag_seconds"`
	Changes    int64   `json:"changes"` // rows, records or jobs so far
}

// StatusName is the name of StatusItem.
const StatusName = "status"

// StatusItem returns the row that has the Status.
func (c *Connector) StatusItem() Item { return Item{Connector: c.ID, Name: StatusName} }

// Status returns the status for the current definition.
func (c *Connector) Status(v *materializer.View) (s Status, _ error) {
	err := c.StatusItem().Read(v, &s)
	if s.Epoch != c.Epoch || !c.IsActive() {
		s = Status{Epoch: c.Epoch, State: Starting, Changes: s.Changes}
	}
	if !c.IsActive() {
		s.State = Paused
	}
	if c.Copied {
		s.Detail = "the cluster was restored as a copy"
	}
	return s, err
}
