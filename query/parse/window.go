package parse

import (
	"cmp"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// Window is an OVER clause.
type Window struct {
	Partition []expr.Node
	Order     []OrderItem
	Frame     *Frame // nil: the default
}

// Frame is the frame clause of a Window.
type Frame struct {
	Unit    string // ROWS, RANGE or GROUPS
	Ends    [2]FrameEnd
	Exclude string // CURRENT ROW, GROUP, TIES or empty
}

// FrameEnd is the start or the end of a Frame.
type FrameEnd struct {
	Direction int       // -1 for PRECEDING, 0 for CURRENT ROW, 1 for FOLLOWING
	Distance  expr.Node // nil: unbounded
}

// The bits of WindowDef.FrameOptions. The bit for the end of a frame follows that for its start.
const (
	frameGiven     = 0x1
	frameUnits     = 0xe
	framePreceding = 0x20 | 0x800
	frameFollowing = 0x80 | 0x2000
	frameExcludes  = 0x38000
)

var frameWords = map[int32]string{0x2: "RANGE", 0x4: "ROWS", 0x8: "GROUPS", 0x8000: "CURRENT ROW", 0x10000: "GROUP", 0x20000: "TIES"}

// FrameOf returns the frame of a window without its distances, or nil for the default.
func FrameOf(w *pg.WindowDef) *Frame {
	o := w.FrameOptions
	if o&frameGiven == 0 {
		return nil
	}
	f := &Frame{Unit: frameWords[o&frameUnits], Exclude: frameWords[o&frameExcludes]}
	for i := range f.Ends {
		if o>>i&framePreceding != 0 {
			f.Ends[i].Direction = -1
		} else if o>>i&frameFollowing != 0 {
			f.Ends[i].Direction = 1
		}
	}
	return f
}

func (t *translator) window(def *pg.WindowDef) (*Window, error) {
	if def.Name != "" || def.Refname != "" {
		return nil, lacks("a named window")
	}
	w := &Window{Frame: FrameOf(def)}
	var errs [4]error
	w.Partition, errs[0] = t.nodes(def.PartitionClause)
	w.Order, errs[1] = t.orderItems(def.OrderClause)
	if f := w.Frame; f != nil {
		f.Ends[0].Distance, errs[2] = t.optional(def.StartOffset)
		f.Ends[1].Distance, errs[3] = t.optional(def.EndOffset)
	}
	return w, cmp.Or(errs[:]...)
}
