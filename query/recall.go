package query

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/groupscope"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/keptresult"
)

// recaller answers a request whose idempotency key an earlier request has used.
type recaller struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	writes       *write.Engine
}

// mayBeRepeated reports whether a failure may be that of a request that was applied before.
func mayBeRepeated(once write.Once, failed error) bool {
	return failed != nil && once.MayBeRepeated() && !once.Progress.Wrote && !problem.Is(failed, problem.IdempotencyMismatch)
}

// answerAgain sends the first answer of a write that is refused now, if that answer is a row count.
// Otherwise it returns failed.
func (e recaller) answerAgain(ctx context.Context, c *call.Call, piece parse.Piece, once write.Once, out Sink, failed error) error {
	if !mayBeRepeated(once, failed) || once.HasReceipt() {
		return failed
	}
	parsed, err := parse.Parse(piece)
	if err != nil || !write.AnswersWithCount(parsed.Statement) {
		return failed
	}
	refused, err := materializer.PrepareRecall(ctx, c.CatchUp, failed)
	if err != nil {
		return err
	}
	if !refused {
		return failed
	}
	sum, found := e.writes.FirstAnswer(ctx, c, once, parsed.Statement, failed)
	if !found {
		return failed
	}
	return (&result.Table{}).Send(out, sum)
}

// answerWithoutResult lets a retry continue after a committed statement that has no result to reproduce.
func (e recaller) answerWithoutResult(ctx context.Context, x transaction, failed error) error {
	if word := x.pieces[x.first].FirstWord(); !problem.Is(failed, problem.AlreadyApplied) || word != "notify" && word != "do" {
		return failed
	}
	r, found, err := e.writes.RecallWhole(x.once, x.call.Now)
	if !found {
		return cmp.Or(err, failed)
	}
	if err := e.Log.Reach(ctx, r.Position); err != nil {
		return x.blame(ctx, x.first, err)
	}
	x.once.Note(r.WriteReceipt)
	return result.Table{}.Send(x.out, Summary{Position: r.Position})
}

// answerWithKept lets a retry return the result that the commit of a single write has kept.
func (e recaller) answerWithKept(ctx context.Context, x transaction, failed error) error {
	if !problem.Is(failed, problem.AlreadyApplied) {
		return failed
	}
	r, found, err := e.writes.RecallWhole(x.once, x.call.Now)
	if !found {
		return cmp.Or(err, failed)
	}
	if err := e.Log.Reach(ctx, r.Position); err != nil {
		return x.blame(ctx, x.first, err)
	}
	t, kept := keptresult.Read(e.Log, e.Materializer.Catalog(), r.Applied)
	if !kept || len(t.Rows) > 0 && !e.mayReadAgain(ctx, x, r.Applied) {
		return failed
	}
	x.once.Note(r.WriteReceipt)
	return t.Send(x.out, Summary{RowCount: t.RowCount, Position: r.Position})
}

// mayReadAgain reports whether the statement of x is still valid for its caller, who must also be able to
// read the rows that it has changed.
func (e recaller) mayReadAgain(ctx context.Context, x transaction, applied []mutation.Applied) bool {
	described := *x.call
	described.Describe = true
	return e.writes.ShowsAll(ctx, x.call, applied) && x.run(ctx, &described, x.pieces[x.first], write.Terms{}, new(result.Buffer)) == nil
}

// recall replaces the refusal of a request if an earlier request has applied the refused statement
// or a later one.
func (e recaller) recall(ctx context.Context, c *call.Call, sql string, pieces []parse.Piece, once write.Once, failed error) error {
	if !mayBeRepeated(once, failed) || ReadsOnly(sql) {
		return failed
	}
	refused, err := materializer.PrepareRecall(ctx, c.CatchUp, failed)
	if err != nil {
		return call.AsProblem(ctx, err)
	}
	if !refused {
		return failed
	}
	for i, piece := range slices.Backward(pieces) {
		for _, statement := range slices.Backward(keysOf(piece, once.Statement(i+1), maxRecallDepth)) {
			if statement.Place == once.Progress.Answered {
				return failed
			}
			r, found, err := statement.RecallRefused(ctx, e.Writer, c.Now, failed)
			if err != nil {
				return err
			}
			if found && r.HasChanges() {
				once.Note(r.WriteReceipt)
				return materializer.ErrAlreadyApplied(appliedUpTo(pieces, i, statement.Place), problem.As(failed))
			}
		}
	}
	return failed
}

// wasAppliedInFull reports whether an earlier request has committed all of the last statement, which
// proves that the others have succeeded too. If so, this node has applied that commit.
func (e recaller) wasAppliedInFull(ctx context.Context, c *call.Call, pieces []parse.Piece, once write.Once, inSession bool) bool {
	if len(pieces) == 0 {
		return false
	}
	last := len(pieces) - 1
	if !inSession && endsTransaction(pieces[last]) { // the transaction has the key of its BEGIN
		for last > 0 && parse.TransactionWord(pieces[last]) != parse.BeginWord {
			last--
		}
	}
	outer := ""
	for _, statement := range slices.Backward(keysOf(pieces[last], once.Statement(last+1), maxRecallDepth)) {
		if !strings.HasPrefix(statement.Place, outer) { // it is not the last one of its EXECUTE AS
			break
		}
		if r, found, err := e.writes.RecallWhole(statement, c.Now); found && err == nil {
			return e.Log.Reach(ctx, r.Position) == nil
		}
		outer = statement.Place + "."
	}
	return false
}

// maxRecallDepth bounds how many nested EXECUTE AS statements are parsed again.
const maxRecallDepth = 8

// keysOf returns the Once of the statements within piece and then its own, in the order in which
// they end.
func keysOf(piece parse.Piece, once write.Once, depth int) []write.Once {
	var all []write.Once
	if depth > 0 && piece.FirstWord() == "execute" {
		parsed, _ := parse.Parse(piece) // a statement with a syntax error has not run
		if x, ok := parsed.Statement.(parse.ExecuteAs); ok {
			inner, _ := parse.Split(x.Statements.Of(piece.Text()))
			for i, p := range inner {
				all = append(all, keysOf(p, once.Statement(i+1), depth-1)...)
			}
		}
	}
	return append(all, once)
}

// appliedUpTo describes a request whose last applied write is at place, in the piece with index i.
func appliedUpTo(pieces []parse.Piece, i int, place string) string {
	if parse.TransactionWord(pieces[i]) == parse.BeginWord {
		place = strconv.Itoa(lastOf(pieces, i) + 1)
	}
	if place == strconv.Itoa(len(pieces)) {
		return "was applied"
	}
	return "was applied up to and including statement " + place
}

// answerCallAgain replaces the failure of a call if an earlier request has committed it. It sends the
// original result unless the caller has lost the function.
func (e recaller) answerCallAgain(ctx context.Context, c *call.Call, once write.Once, out Sink, failed error) error {
	if !mayBeRepeated(once, failed) {
		return failed
	}
	c.CatchUp.Limit(groupscope.All) // the function may be gone
	if err := c.CatchUp.Wait(ctx); err != nil {
		return call.AsProblem(ctx, err)
	}
	r, found, err := once.RecallRefused(ctx, e.Writer, c.Now, failed)
	if !found {
		return cmp.Or(err, failed)
	}
	if err := e.Log.Reach(ctx, r.Position); err != nil {
		return call.AsProblem(ctx, err)
	}
	once.Note(r.WriteReceipt)
	t, kept := keptresult.Read(e.Log, e.Materializer.Catalog(), r.Applied)
	if !kept || problem.Is(failed, problem.Forbidden) || problem.Is(failed, problem.Unauthorized) || problem.Is(failed, problem.UnknownFunction) {
		return write.ErrRepeated
	}
	return t.Send(out, Summary{Position: r.Position})
}

// refuseRepeated fails if an earlier request has committed x.
func (e recaller) refuseRepeated(ctx context.Context, x transaction) error {
	if !x.once.MayBeRepeated() {
		return nil
	}
	if err := x.call.CatchUp.Wait(ctx); err != nil {
		return err
	}
	r, found, err := e.writes.Recall(x.once, x.call.Now)
	if !found {
		return err
	}
	x.once.Note(r.WriteReceipt)
	x.once.Pass()
	return write.ErrRepeated
}
