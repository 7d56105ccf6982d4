package meter

import (
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Matching takes at most the size of the pattern's program times the length of the text, but most
// large patterns take far less: in ^\w{1,200}$ one instruction is active at a time. Package regexp
// cannot be interrupted and does not count its work. So a large pattern is first traced over the
// text by a machine that only counts, and that stops when the budget is used up.

const (
	smallPattern = 16 // instructions up to which the worst case is charged without tracing
	stepsOfState = 24 // for an instruction that is active at a position of the text
	stepsOfMatch = 128
)

// Regexp is a compiled regular expression.
type Regexp struct {
	*regexp.Regexp
	prog *syntax.Prog // nil if the expression has no budget

	longest bool
}

// RegexpCost is the cost of parsing a pattern. Unicode classes are large tables, and to ignore case
// the parser visits every character of a range.
func RegexpCost(text string, fold bool) datum.Cost {
	classes := int64(strings.Count(text, `\p`) + strings.Count(text, `\P`))
	c := datum.Cost{Steps: 512*int64(len(text)) + classes<<17, Bytes: 128*int64(len(text)) + classes<<14}
	if !fold && !strings.Contains(text, "(?") {
		return c
	}
	for rest, found := text, true; found; {
		_, rest, found = strings.Cut(rest, "-")
		last, _ := utf8.DecodeRuneInString(rest)
		if strings.HasPrefix(rest, `\x{`) {
			last = utf8.MaxRune
		}
		if rest != "" {
			c.Steps += 64 * int64(min(last, 1<<17))
		}
	}
	return c
}

// programSize returns about how many instructions a parsed pattern has once its repetitions are
// written out. A large character class counts as several.
func programSize(re *syntax.Regexp) int64 {
	n := int64(1 + len(re.Rune))
	if re.Op == syntax.OpCharClass {
		n = int64(1 + len(re.Rune)/32)
	}
	for _, sub := range re.Sub {
		n += programSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		n *= int64(max(re.Min, re.Max, 1))
	}
	return min(n, 1<<40)
}

// NewRegexp compiles a regular expression after b has paid for that.
func NewRegexp(b *Budget, text string) (p Regexp, err error) {
	if b != nil {
		tree, err := syntax.Parse(text, syntax.Perl)
		if err != nil {
			return p, err
		}
		n := programSize(tree)
		if err := b.Spend(datum.Cost{Steps: 512 * n, Bytes: 256 * n}); err != nil {
			return p, err
		}
		if p.prog, err = syntax.Compile(tree.Simplify()); err != nil {
			return p, err
		}
	}
	p.Regexp, err = regexp.Compile(text)
	return p, err
}

// Charge charges b for finding the first match in s, or all matches.
func (p Regexp) Charge(b *Budget, s string, all bool) error {
	if b == nil || p.prog == nil {
		return nil
	}
	size, groups := int64(len(p.prog.Inst)), int64(p.prog.NumCap)
	if size <= smallPattern && !all {
		return b.Spend(datum.Cost{Steps: 8 * size * int64(len(s)+1)})
	}
	if worst := size * int64(len(s)); worst > b.limit.MaxSteps/8 { // hopeless: tracing would waste the budget
		return b.Spend(datum.Cost{Steps: worst * stepsOfState})
	}
	// Each thread of package regexp has a copy of the positions of all groups.
	if !b.Take(datum.Cost{Steps: size, Bytes: 16 * size * groups}) {
		return b.Err()
	}
	t := tracer{prog: p.prog, longest: p.longest, text: s, budget: b, price: stepsOfState + groups/4, seen: make([]uint32, size)}
	for at := 0; at <= len(s); {
		end := t.search(at)
		if end < 0 || !all {
			break
		}
		// For a short text, each search clears a bit for each instruction and position.
		b.Take(datum.Cost{Steps: stepsOfMatch + min(size*int64(len(s)), 1<<18)/256, Bytes: 48 + 16*groups})
		if end == at {
			_, width := utf8.DecodeRuneInString(s[at:])
			end += max(width, 1)
		}
		at = end
	}
	return b.Spend(datum.Cost{})
}

// tracer runs a program as package regexp does, without recording groups, and charges for each
// instruction that it visits.
type tracer struct {
	prog   *syntax.Prog
	text   string
	budget *Budget
	price  int64 // of a visit

	longest bool // a match does not end other threads

	seen    []uint32 // for each instruction, the last round that has visited it
	round   uint32
	visits  int64
	waiting []uint32 // instructions to visit at the next position, by priority
	active  []uint32 // instructions that read the character at this position, by priority
}

// search returns the end of the leftmost match from a position on. It returns -1 if there is none,
// or if the budget is exceeded.
func (t *tracer) search(at int) (end int) {
	before := rune(-1)
	if at > 0 {
		before, _ = utf8.DecodeLastRuneInString(t.text[:at])
	}
	anchored := t.prog.StartCond()&syntax.EmptyBeginText != 0
	t.waiting, end = t.waiting[:0], -1
	for {
		if end < 0 && (at == 0 || !anchored) {
			t.waiting = append(t.waiting, uint32(t.prog.Start))
		}
		if len(t.waiting) == 0 {
			return end
		}
		r, width := utf8.DecodeRuneInString(t.text[at:])
		if width == 0 {
			r = -1
		}
		if t.advance(before, r) {
			end = at
		}
		if !t.budget.Take(datum.Cost{Steps: t.visits * t.price}) {
			return -1
		}
		if width == 0 {
			return end
		}
		before, at = r, at+width
	}
}

// advance moves all threads past the character r, and reports whether one has matched before it.
// That ends the threads of lower priority.
func (t *tracer) advance(before, r rune) (matched bool) {
	t.round++
	t.active, t.visits = t.active[:0], 0
	context := syntax.EmptyOpContext(before, r)
	for _, pc := range t.waiting {
		t.visit(pc, context)
	}
	t.waiting = t.waiting[:0]
	for _, pc := range t.active {
		in := &t.prog.Inst[pc]
		if in.Op == syntax.InstMatch {
			if matched = true; !t.longest {
				break
			}
		} else if r >= 0 && in.MatchRune(r) {
			t.waiting = append(t.waiting, in.Out)
		}
	}
	return matched
}

// visit follows the instructions that read no character.
func (t *tracer) visit(pc uint32, context syntax.EmptyOp) {
	for t.seen[pc] != t.round {
		t.seen[pc] = t.round
		t.visits++
		in := &t.prog.Inst[pc]
		switch in.Op {
		case syntax.InstAlt, syntax.InstAltMatch:
			t.visit(in.Out, context)
			pc = in.Arg
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(in.Arg)&^context != 0 {
				return
			}
			pc = in.Out
		case syntax.InstNop, syntax.InstCapture:
			pc = in.Out
		case syntax.InstMatch, syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
			t.active = append(t.active, pc)
			return
		case syntax.InstFail:
			return
		}
	}
}

// CompileRegexp charges b, and compiles a pattern in the syntax of package regexp. With longest, the
// longest of the leftmost matches is preferred.
func CompileRegexp(b *Budget, text string, longest bool) (Regexp, error) {
	if err := b.Spend(RegexpCost(text, false)); err != nil {
		return Regexp{}, err
	}
	p, err := NewRegexp(b, text)
	if p.longest = longest; err == nil && longest {
		p.Longest()
	}
	return p, err
}
