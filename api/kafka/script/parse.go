package script

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// line is one step of a script.
type line struct {
	number int
	text   string
}

// splitLines joins continuation lines and drops comments.
func splitLines(text string) []line {
	var lines []line
	for i, raw := range strings.Split(text, "\n") {
		trimmed := strings.TrimSpace(raw)
		switch {
		case trimmed == "" || trimmed[0] == '#':
		case raw[0] != trimmed[0] && len(lines) > 0:
			lines[len(lines)-1].text += " " + trimmed
		default:
			lines = append(lines, line{number: i + 1, text: trimmed})
		}
	}
	return lines
}

// term is a word, a list in brackets or a struct in braces. As a field, it has a name.
type term struct {
	name  string
	word  string
	open  string // "[", "{", or empty for a word
	terms []term
}

// elements returns the terms of a list. Any other term is a list of one.
func (t term) elements() []term {
	if t.open == "[" {
		return t.terms
	}
	return []term{t}
}

var (
	tokenPattern = regexp.MustCompile(`"(?:\\.|[^"\\])*"|(?:\$\{\w+\}|[^\s"=\[\]{}])+|\S`)
	sumPattern   = regexp.MustCompile(`^(-?\d+)([+-]\d+)$`)
	closing      = map[string]string{"[": "]", "{": "}"}
)

// parser reads the terms of one step.
type parser struct {
	tokens []string
	expand func(string) string // replaces variables
}

func parse(text string, expand func(string) string) ([]term, error) {
	p := parser{tokens: tokenPattern.FindAllString(text, -1), expand: expand}
	return p.terms("")
}

// next returns the next token, which is empty at the end of the step.
func (p *parser) next() string {
	if len(p.tokens) == 0 {
		return ""
	}
	token := p.tokens[0]
	p.tokens = p.tokens[1:]
	return token
}

func (p *parser) terms(end string) ([]term, error) {
	var terms []term
	for token := p.next(); token != end; token = p.next() {
		name := ""
		if len(p.tokens) > 0 && p.tokens[0] == "=" {
			p.next()
			name, token = token, p.next()
		}
		t, err := p.value(token)
		if err != nil {
			return nil, err
		}
		t.name = name
		terms = append(terms, t)
	}
	return terms, nil
}

func (p *parser) value(token string) (term, error) {
	switch token {
	case "":
		return term{}, errors.New("unexpected end of the step")
	case "]", "}", "=":
		return term{}, fmt.Errorf("unexpected %s", token)
	case "[", "{":
		terms, err := p.terms(closing[token])
		return term{open: token, terms: terms}, err
	}
	if token[0] == '"' {
		word, err := strconv.Unquote(token)
		return term{word: p.expand(word)}, err
	}
	word := p.expand(token)
	if sum := sumPattern.FindStringSubmatch(word); sum != nil {
		a, errA := strconv.ParseInt(sum[1], 10, 64)
		b, errB := strconv.ParseInt(sum[2], 10, 64)
		return term{word: strconv.FormatInt(a+b, 10)}, errors.Join(errA, errB)
	}
	return term{word: word}, nil
}
