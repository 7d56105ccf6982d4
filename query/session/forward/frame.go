package forward

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/notify"
	"kalamlog.dev/kalam/query/write"
)

// The types of this file are encoded with package gob. A field can be added if its zero value keeps the
// old meaning. Any other change needs a feature version.

// frame is the unit of a link. The zero value is a beat.
type frame struct {
	Ordered bool // it is for the consumer, and counts toward the window
	Acked   int  // frames that were consumed
	Cancel  bool // the current request, or the callbacks of the current request

	// From the front.
	Request *request
	Answer  *answer

	// From the host.
	Waits    int // the change in the number of waits for locks
	Output   []output
	Callback *callback
	Reply    *reply

	ctx  context.Context // of Request
	done context.CancelFunc
}

// operation is the kind of a request.
type operation int

const (
	opRun           operation = iota // Statements
	opFail                           // fail the transaction
	opRollback                       // end it
	opCursor                         // return and close Cursor
	opSettle                         // find the outcome of the commit with Once
	opNotifications                  // answer Notifications
)

// request asks a host for work. It is followed by output and callbacks, and then by one reply.
type request struct {
	Op    operation
	Guest *guestHeader // begins a new guest; nil: the guest of the link continues
	State *state       // nil: unchanged

	Transaction *session.Handover // arrives with the request; may be nil
	Aside       bool              // it ends with the request
	Advisory    advisory

	Statements []string
	Params     []byte
	Options    options
	Once       once
	CopyTo     *pgdriver.CopyTable
	CopyFrom   *copyFrom
	Cursor     string

	Notifications notify.Query

	Groups   log.GroupSet  // that the statements are expected to need
	Position string        // that the host must have applied
	Deadline time.Duration // from now; 0: none
}

// guestHeader has the constant parts of a session.
type guestHeader struct {
	Session, Listens, Maintenance bool
	ProcessID                     uint32
	Temporary, Address            string
}

// options has the fields of a request that the host copies into its Unit.
type options struct {
	Caller                    caller
	Now                       int64
	Namespace, AtLeast, Token string
	Reached                   string // see call.Local
	Describe, Postgres, Steps bool
	Repeats, Followed         bool
	Renews, TakesNotices      bool
	Timeout                   time.Duration
	Quota                     duck.Quota
	UserMemory                size.Bytes
	ParamTypes                []uint32
	LiteralStyle              *pgvalue.PortableStyle
}

// once stands for a write.Once.
type once struct {
	User, Key, Scope, Place, Answered string
	Fingerprint                       uint64
	Unused, KeepsResult, Wrote        bool
}

// copyFrom stands for a pgdriver.CopyFrom.
type copyFrom struct {
	Table         pgdriver.CopyTable
	Steps, Atomic bool
}

// output is a call of a result.Sink, or a notice. Only one of its fields is set.
type output struct {
	Begin  *heading
	Rows   *rows
	End    *summary
	Notice *call.Notice
}

type heading struct {
	Columns []result.Column
	HasRows bool // Columns is not nil
}

// rows has the values of several rows, each preceded by the length of its encoding.
type rows struct {
	Data []byte
}

// summary stands for a result.Summary.
type summary struct {
	RowCount                  int64
	Position, PlanCache       string
	Batches                   int
	Warnings, Notices, Params []string
	PostgresParams            []pgvalue.Type
	Describes                 bool // Params is not nil
}

// reply ends a request.
type reply struct {
	Failure   *failure
	Refused   bool           // the host has done nothing
	Elsewhere log.GroupSet   // it lacks these groups, and has discarded what arrived with the request
	Misplaced misplacedError // the cause of Failure, or zero; the transaction has not failed yet
	State     *state         // nil: unchanged

	// The transaction stays at the host, or returns as Transaction, or has ended.
	Stays, Failed bool
	Transaction   *session.Handover
	CommitGroups  log.GroupSet // of one that stays
	Cursors       []string     // likewise

	Position        string // covers what the request has written and read
	Wrote, Replayed bool
	Answered        string
	Usage           call.Usage
	Copy            *copyFailure
	Cursor          *cursorHeader
	Notifications   *notify.Batch
}

// copyFailure stands for a write.CopyError.
type copyFailure struct{ Line, Kept int64 }

// cursorHeader stands for a cursor.Cursor, whose rows are the output.
type cursorHeader struct {
	Columns  []pgvalue.Column
	Position int64
	NoScroll bool
}

// service is the kind of a callback.
type service int

const (
	lockAdvisory service = iota
	unlockAdvisory
	unlockAllAdvisory
	releaseAdvisory
	confirmAdvisory
	signalBackend
	listRows
	openCopy
	readCopy
	renewCaller
)

// callback asks the front for a part of the session that cannot move. An answer follows.
type callback struct {
	Service service

	Claim       lock.Claim
	Lock        lock.AdvisoryOptions
	LockTimeout time.Duration
	Partner     int64
	Mark        int

	Caller    caller
	ProcessID int64
	Fatal     *failure
	Relation  string

	Columns []pgvalue.Column
}

type answer struct {
	Failure  *failure
	OK       bool
	Advisory advisory // afterwards
	Epoch    string
	Caller   caller
	Relation []map[string]string

	// Lines has the line of each of the rows of COPY, and then that of Failure. OK is the end of the data.
	Rows  rows
	Lines []int64
}

// advisory has the results of the methods of call.AdvisoryLocks that only read.
type advisory struct {
	Active bool
	ID     int64
	Mark   int
}

func advisoryOf(l *call.Local) (a advisory) {
	if locks := l.Locks(); locks.Active() {
		a = advisory{true, locks.ID(), locks.Mark()}
	}
	return a
}

func onceOf(o write.Once) once {
	sent := once{User: o.User, Key: o.Key, Scope: o.Scope, Place: o.Place, Fingerprint: o.Fingerprint, Unused: o.Unused, KeepsResult: o.Result != nil}
	if p := o.Progress; p != nil {
		sent.Wrote, sent.Answered = p.Wrote, p.Answered
	}
	return sent
}
