package shell

import (
	"fmt"
	"io"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

// results shows the results of a reply in tables while it comes.
type results struct {
	*session
	out        io.Writer
	look       look
	statements []statement
	began      time.Time
	told       int   // so many are finished
	sheet      sheet // of the next one, if it is longer than a batch
}

// sheet is where the rows of a result are drawn.
type sheet interface {
	rows(r *wire.Result) error // draws those that r has now
	end() error
}

// draw draws a whole result.
func draw(on sheet, r *wire.Result) error {
	if err := on.rows(r); err != nil {
		return err
	}
	return on.end()
}

// receive shows the results of a reply, and returns the error that it ends with.
func (s *session) receive(body io.Reader, sql string, began time.Time) (*wire.Error, error) {
	var in incoming
	err := s.show(func(out io.Writer, l look) error {
		statements, _ := split(sql)
		p := &results{session: s, out: out, look: l, statements: statements, began: began}
		in.full = p.more
		if err := in.read(body); err != nil {
			return err
		}
		if len(statements) < len(in.reply.Results) {
			p.statements = nil // one that ran others
		}
		return p.tell(in.reply.Results, true)
	})
	return in.reply.Error, err
}

// more draws the rows that the last result has.
func (p *results) more(all []wire.Result) error {
	last := len(all) - 1
	if err := p.tell(all[:last], false); err != nil {
		return err
	}
	if p.sheet == nil {
		p.sheet = p.sheetOf(&all[last])
	}
	return p.sheet.rows(&all[last])
}

// tell shows results that are not told yet. The last one of a reply tells how long all took.
func (p *results) tell(all []wire.Result, complete bool) error {
	for ; p.told < len(all); p.told++ {
		r := &all[p.told]
		if err := p.result(r); err != nil {
			return err
		}
		printWarnings(p.Err, r.Warnings)
		foot := footer{rows: r.RowCount, columns: len(r.Columns)}
		if !p.person {
			foot.position = r.Position
		} else if p.timing && complete && p.told == len(all)-1 {
			foot.took = time.Since(p.began)
		}
		if p.person && p.told < len(p.statements) {
			foot.statement = p.statements[p.told].text
		}
		if _, err := fmt.Fprintln(p.out, foot); err != nil {
			return err
		}
	}
	return nil
}

// result draws the rest of a result.
func (p *results) result(r *wire.Result) error {
	if len(r.Columns) == 0 {
		return nil
	}
	if p.sheet == nil {
		p.sheet = p.sheetOf(r)
	}
	err := draw(p.sheet, r)
	p.sheet = nil
	return err
}

// sheetOf decides how a result is drawn by the rows that it has now.
func (p *results) sheetOf(r *wire.Result) sheet {
	if p.Format == Vertical || p.expand == "on" || p.expand == "auto" && !p.look.fits(r) {
		return p.look.vertical(p.out, r)
	}
	return p.look.table(p.out, r)
}
