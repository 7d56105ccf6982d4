package apply

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Feature extends the application of batches. One instance belongs to one Step, and a single
// goroutine calls it.
//
// For each batch, the step calls Begin, then Plan and Check in the order of the mutations. If a
// mutation is rejected, it calls Rollback. Otherwise it calls Write for each change, then Accept. A
// preview calls only Plan, Check and Rollback, and its Step must not be written to.
//
// A *problem.Error result rejects the batch. An error result stops the node, and is reserved for
// corruption. Arguments are valid only during the call, but byte slices in them remain valid until
// the batch is accepted or rolled back.
type Feature interface {
	// Begin starts a batch. If it returns an encoded result, that is the result of the batch, and no
	// mutation is evaluated.
	Begin() (result []byte, err error)

	// Plan is called for each mutation that Plugin.Op or Plugin.Guards selects. The step evaluates a
	// row operation afterwards, including any changes that Plan has made to m. For another
	// Plugin.Op, Plan must call Step.Report or Step.Mutate, unless it rejects the mutation.
	Plan(t *catalog.Table, m *mutation.Raw) (*problem.Error, error)

	// Check validates a drafted change of a table that Plugin.Watches selects. Reads through the
	// Step already include the change.
	Check(t *catalog.Table, c *row.Change) (*problem.Error, error)

	// Rollback discards what Plan and Check have recorded, and restores any Partition.Next that they
	// have advanced. The step itself discards the values from Step.Stage.
	Rollback()

	// Write is called for each change of a table that Plugin.Watches selects, after the change has
	// been appended to the log.
	Write(t *catalog.Table, c *row.Change, out log.Appender) error

	// Accept completes the batch, after its rows have been added to Step.Batch.
	Accept(out log.Appender) error
}

// Plugin registers a Feature with a step, and selects the mutations and changes that it receives.
// Rows of other tables cost the feature no call.
type Plugin struct {
	Feature

	// Op is the operation for which Plan is called. Zero selects none.
	Op mutation.Op

	// Guards selects the tables for all of whose mutations Plan is called. Nil selects none.
	Guards func(*catalog.Table) bool

	// Watches selects the tables for which Check and Write are called. Nil selects none. The result
	// is cached, so it must depend only on the catalog.
	Watches func(*catalog.Table) bool
}

// Versioner is implemented by a Feature whose operation addresses no row, but whose rejections
// report a version.
type Versioner interface {
	// RefusalVersion returns rejection.Refusal.Version for a rejected mutation with Plugin.Op.
	RefusalVersion() int64
}

// Redefiner is implemented by a Feature that creates or drops storage partitions.
type Redefiner interface {
	// Redefine handles Step.Redefinitions, and Accept must call it. If a batch uses its own
	// definitions, the step calls it before Write, and Accept finds no redefinitions.
	Redefine()
}

// Base implements Feature with methods that do nothing. A feature embeds it and overrides the
// methods that it needs.
type Base struct{}

// Begin implements Feature.
func (Base) Begin() ([]byte, error) { return nil, nil }

// Plan implements Feature.
func (Base) Plan(*catalog.Table, *mutation.Raw) (*problem.Error, error) { return nil, nil }

// Check implements Feature.
func (Base) Check(*catalog.Table, *row.Change) (*problem.Error, error) { return nil, nil }

// Rollback implements Feature.
func (Base) Rollback() {}

// Write implements Feature.
func (Base) Write(*catalog.Table, *row.Change, log.Appender) error { return nil }

// Accept implements Feature.
func (Base) Accept(log.Appender) error { return nil }
