// Package jsonpath implements PostgreSQL's type jsonpath. Apply evaluates it, so its results and prices
// must not change after a release.
package jsonpath

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

// Path is a parsed path. It is immutable.
type Path struct {
	strict bool
	root   *node
}

// node is an operator, or one of the constants below, with its operands. The first operand of an
// accessor is its input.
type node struct {
	op   string
	text string
	args []*node
}

// The other values of node.op are operators and keywords as they are printed.
const (
	literal  = "literal"  // text is JSON
	variable = "variable" // text is its name
	key      = ".key"     // text is its name
	anyKey   = ".*"
	levels   = ".**" // the further operands are the first and the last level
	anyIndex = ".[*]"
	indexes  = ".[]" // each further operand is a span
	span     = "to"  // one or two subscripts
	filter   = ".?"
	method   = ".()" // text is its name
)

func (n *node) isAccessor() bool { return n.op[0] == '.' }

var comparisons = []string{"==", "!=", "<", "<=", ">", ">="}

func (n *node) isPredicate() bool {
	return slices.Contains(comparisons, n.op) || slices.Contains([]string{"&&", "||", "!", "exists", "is unknown", "starts with", "like_regex"}, n.op)
}

const (
	wordPattern   = `[^-?%$.\[\]{}()|&!=<>@#,*:+/\\"\s]+`
	stringPattern = `"(?:[^"\\]|\\.)*"`
	maxTokens     = 10_000 // bounds the depth of all recursion
)

var (
	tokenPattern = regexp.MustCompile(`(?s)/\*.*?\*/|(?:(?:0|[1-9]\d*)(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d+)?(?:` + wordPattern + `)?|` +
		`\$?(?:` + stringPattern + `|` + wordPattern + `)|[=!<>]=|<>|&&|\|\||\*\*|\S`)
	numberToken = regexp.MustCompile(`^(?:(?:0|[1-9]\d*)(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d+)?$`)
	wordToken   = regexp.MustCompile(`^` + wordPattern + `$`)
	escape      = regexp.MustCompile(`(?s)(?:\\u[[:xdigit:]]{4})+|\\u\{[[:xdigit:]]{1,6}\}|\\x[[:xdigit:]]{2}|\\.`)
)

// parser records its first error, and then has no more tokens.
type parser struct {
	tokens              []string
	filters, subscripts int // that enclose the next token
	err                 error
}

// Parse reads a path. The error is a *problem.Error.
func Parse(text string) (*Path, error) {
	tokens := tokenPattern.FindAllString(text, maxTokens+1)
	switch {
	case len(tokens) == 0:
		return nil, invalid("22P02", "invalid input syntax for type jsonpath: %q", text)
	case len(tokens) > maxTokens:
		return nil, problem.New(problem.TooExpensive, "a jsonpath can have at most %d tokens", maxTokens)
	}
	p := parser{tokens: slices.DeleteFunc(tokens, func(t string) bool { return strings.HasPrefix(t, "/*") })}
	path := &Path{strict: p.accept("strict", "lax") == "strict"}
	path.root = p.binary(0)
	p.require(len(p.tokens) == 0)
	return path, p.err
}

func invalid(state, format string, args ...any) error {
	return problem.New(problem.InvalidValue, format, args...).WithState(state)
}

func (p *parser) fail(err error) {
	if p.err == nil {
		p.err, p.tokens = err, nil
	}
}

func (p *parser) require(ok bool) {
	switch {
	case ok:
	case len(p.tokens) == 0:
		p.fail(invalid("42601", "syntax error at end of jsonpath input"))
	default:
		p.fail(invalid("42601", "syntax error at or near %.50q of jsonpath input", p.tokens[0]))
	}
}

func (p *parser) next() (token string) {
	p.require(len(p.tokens) > 0)
	if len(p.tokens) > 0 {
		token, p.tokens = p.tokens[0], p.tokens[1:]
	}
	return token
}

// accept takes the next token in lower case if it is one of words, and otherwise returns "".
func (p *parser) accept(words ...string) string {
	if len(p.tokens) == 0 || !slices.Contains(words, strings.ToLower(p.tokens[0])) {
		return ""
	}
	return strings.ToLower(p.next())
}

func (p *parser) expect(word string) { p.require(p.accept(word) != "") }

// build returns a node whose operands are all predicates, or none.
func (p *parser) build(op string, predicates bool, args ...*node) *node {
	p.require(!slices.ContainsFunc(args, func(n *node) bool { return n.isPredicate() != predicates }))
	return &node{op: op, args: args}
}

// operators lists the binary operators by their precedence.
var operators = [][]string{{"||"}, {"&&"}, append([]string{"<>", "starts", "like_regex"}, comparisons...), {"+", "-"}, {"*", "/", "%"}}

func (p *parser) binary(level int) *node {
	if level == len(operators) {
		return p.unary()
	}
	n := p.binary(level + 1)
	for {
		switch op := p.accept(operators[level]...); op {
		case "":
			return n
		case "starts":
			p.expect("with")
			prefix := p.primary()
			p.require(prefix.op == variable || prefix.op == literal && prefix.text[0] == '"')
			n = p.build("starts with", false, n, prefix)
		case "like_regex":
			n = p.build(op, false, n, p.stringLiteral())
			n.text = p.flags()
		default:
			n = p.build(strings.Replace(op, "<>", "!=", 1), op == "||" || op == "&&", n, p.binary(level+1))
		}
	}
}

// flags returns the flags of like_regex in their canonical order.
func (p *parser) flags() string {
	if p.accept("flag") == "" {
		return ""
	}
	given := p.unquote(p.next())
	p.require(strings.Trim(given, "ismxq") == "")
	if strings.Contains(given, "x") && !strings.Contains(given, "q") {
		p.fail(problem.New(problem.Unsupported, `the flag "x" of like_regex is not supported`))
	}
	return strings.Join(slices.DeleteFunc(strings.Split("ismxq", ""), func(flag string) bool { return !strings.Contains(given, flag) }), "")
}

func (p *parser) unary() *node {
	switch op := p.accept("+", "-", "!"); op {
	case "":
		return p.accessors(p.primary())
	case "!":
		return p.build(op, true, p.primary())
	default:
		n := p.build(op, false, p.unary())
		if operand := n.args[0]; operand.op == literal && isNumber(operand.text) {
			return &node{op: literal, text: withSign(op, operand.text)}
		}
		return n
	}
}

func (p *parser) primary() *node {
	switch token := p.next(); {
	case token == "(":
		n := p.binary(0)
		p.expect(")")
		if p.accept("is") == "" {
			return n
		}
		p.expect("unknown")
		return p.build("is unknown", true, n)
	case strings.EqualFold(token, "exists"):
		p.expect("(")
		defer p.expect(")")
		return p.build("exists", false, p.binary(0))
	case token == "$", token == "@" && p.filters > 0, strings.EqualFold(token, "last") && p.subscripts > 0:
		return &node{op: strings.ToLower(token)}
	case token == "true", token == "false", token == "null":
		return &node{op: literal, text: token}
	case strings.HasPrefix(token, `$"`):
		return &node{op: variable, text: p.unquote(token[1:])}
	case strings.HasPrefix(token, "$"):
		return &node{op: variable, text: token[1:]}
	case numberToken.MatchString(token):
		x, err := parseNumber(token)
		if err != nil {
			p.fail(err)
			return &node{op: "$"}
		}
		return &node{op: literal, text: x.String()}
	default:
		return &node{op: literal, text: quote(p.unquote(token))}
	}
}

func (p *parser) stringLiteral() *node { return &node{op: literal, text: quote(p.unquote(p.next()))} }

func (p *parser) accessors(n *node) *node {
	for {
		switch p.accept(".", "[", "?") {
		case ".":
			n = p.member(n)
		case "[":
			n = p.elements(n)
		case "?":
			p.expect("(")
			p.filters++
			condition := p.binary(0)
			p.filters--
			p.require(condition.isPredicate())
			p.expect(")")
			n = &node{op: filter, args: []*node{n, condition}}
		default:
			return n
		}
	}
}

var methods = []string{"abs", "ceiling", "datetime", "double", "floor", "keyvalue", "size", "type"}

// member reads what follows a period.
func (p *parser) member(input *node) *node {
	n := &node{op: key, args: []*node{input}}
	switch token := p.next(); {
	case token == "*":
		n.op = anyKey
	case token == "**":
		first, last := &node{op: literal, text: "0"}, &node{op: "last"}
		if p.accept("{") != "" {
			first = p.level()
			last = first
			if p.accept("to") != "" {
				last = p.level()
			}
			p.expect("}")
		}
		n.op, n.args = levels, append(n.args, first, last)
	case slices.Contains(methods, strings.ToLower(token)) && p.accept("(") != "":
		n.op, n.text = method, strings.ToLower(token)
		if n.text == "datetime" && len(p.tokens) > 0 && p.tokens[0] != ")" {
			n.args = append(n.args, p.stringLiteral())
		}
		p.expect(")")
	case wordToken.MatchString(token) && !isNumber(token):
		n.text = token
	default:
		n.text = p.unquote(token)
	}
	return n
}

func (p *parser) level() *node {
	if p.accept("last") != "" {
		return &node{op: "last"}
	}
	token := p.next()
	_, err := strconv.ParseUint(token, 10, 31)
	p.require(err == nil)
	return &node{op: literal, text: token}
}

// elements reads what follows a bracket.
func (p *parser) elements(input *node) *node {
	defer p.expect("]")
	n := &node{op: anyIndex, args: []*node{input}}
	if p.accept("*") != "" {
		return n
	}
	p.subscripts++
	for n.op = indexes; len(n.args) == 1 || p.accept(",") != ""; {
		ends := []*node{p.binary(0)}
		if p.accept("to") != "" {
			ends = append(ends, p.binary(0))
		}
		n.args = append(n.args, p.build(span, false, ends...))
	}
	p.subscripts--
	return n
}

// unquote returns the value of a token that must be a string.
func (p *parser) unquote(token string) string {
	if len(token) < 2 || token[0] != '"' {
		p.tokens = append([]string{token}, p.tokens...)
		p.require(false)
		p.tokens = nil
		return ""
	}
	text := escape.ReplaceAllStringFunc(token[1:len(token)-1], func(sequence string) string {
		if i := strings.IndexByte("bfnrtv", sequence[1]); i >= 0 {
			return "\b\f\n\r\t\v"[i : i+1]
		}
		if sequence[1] != 'u' && sequence[1] != 'x' {
			return sequence[1:]
		}
		p.require(len(sequence) > 2)
		var units []uint16
		for digits := range strings.FieldsFuncSeq(sequence, func(r rune) bool { return strings.ContainsRune(`\ux{}`, r) }) {
			code, _ := strconv.ParseInt(digits, 16, 32) // the pattern admits only such digits
			units = append(units, uint16(code))
			if code > 0xFFFF {
				return string(rune(code))
			}
		}
		return string(utf16.Decode(units))
	})
	if strings.Contains(text, "\x00") {
		p.fail(invalid("22P05", "unsupported Unicode escape sequence"))
	}
	return text
}

func quote(text string) string { return string(jsonscan.AppendString(nil, text)) }
