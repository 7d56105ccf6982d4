package consumergroup

import (
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// The epochs with which members come and go.
const (
	joining       = 0
	leaving       = -1
	leavingForNow = leftForNow
)

// Heartbeat is what a member says from time to time. It leaves out what is as it said before.
type Heartbeat struct {
	Member   string
	Epoch    int32 // of the assignment that it follows; 0 joins, -1 leaves, -2 leaves and keeps its partitions
	Instance string
	Rack     string
	ClientID string
	Host     string
	User     string

	// Classic marks a JoinGroup of the older protocol. Its member may have partitions, and takes the
	// place of another with the same instance id. Session is its session timeout.
	Classic bool
	Session time.Duration

	// Floor is the highest epoch that a former member may have had. A new member gets a higher one.
	Floor int32

	RebalanceTimeout time.Duration // 0: as before
	Topics           []string      // nil: as before
	Regex            *string       // nil: as before
	Assignor         string        // "": as before, or the default
	Owned            Partitions    // what the member has now; nil: as before

	// Version is that of all topics. While it stays, so do the topics that a member's names and regular
	// expression stand for. Resolve finds these.
	Version uint64
	Resolve func(names []string, regex string) ([]Topic, error)
}

// full reports whether the member leaves nothing out, as it does when an answer may have been lost.
func (h *Heartbeat) full() bool {
	return h.Epoch == joining || h.RebalanceTimeout > 0 && (h.Topics != nil || h.Regex != nil) && h.Owned != nil
}

func (h *Heartbeat) check() error {
	switch {
	case h.Member == "":
		return errcode.New(errcode.InvalidRequest, "a member chooses its id itself, and says it in each heartbeat")
	case h.Epoch < leavingForNow:
		return errcode.Errorf(errcode.InvalidRequest, "%d is no epoch of a member", h.Epoch)
	case h.Epoch == leavingForNow && h.Instance == "":
		return errcode.New(errcode.InvalidRequest, "only members with an instance id leave and keep their partitions")
	case h.Epoch == joining && h.RebalanceTimeout <= 0:
		return errcode.New(errcode.InvalidRequest, "a member that joins says how long it may take to rebalance")
	case h.Epoch == joining && !h.Classic && (h.Owned == nil || len(h.Owned) > 0):
		return errcode.New(errcode.InvalidRequest, "a member that joins has no partitions yet, and has to say so")
	case h.Epoch == joining && h.Topics == nil && (h.Regex == nil || *h.Regex == ""):
		return errcode.New(errcode.InvalidRequest, "a member that joins names topics, or gives a regular expression")
	case h.Assignor != "" && !slices.Contains(Assignors(), h.Assignor):
		return errcode.Errorf(errcode.UnsupportedAssignor, "there is no assignor %q, only %s", h.Assignor, strings.Join(Assignors(), " and "))
	}
	return nil
}

// Answer is what a member is told.
type Answer struct {
	Epoch    int32
	Assigned Partitions // nil: as before
}
