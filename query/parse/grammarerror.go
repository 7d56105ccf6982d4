package parse

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

var errUnexpectedEnd = problem.New(problem.SyntaxError, "syntax error at end of input").WithReason(problem.UnexpectedEnd)

func unexpectedToken(token string) *problem.Error {
	return problem.New(problem.SyntaxError, `syntax error at or near "%s"`, token).WithReason(problem.UnexpectedToken).About(token)
}

// GrammarError converts a message in the format of PostgreSQL's parser to a syntax error.
func GrammarError(text string) *problem.Error {
	if token, ok := strings.CutPrefix(text, `syntax error at or near "`); ok && strings.HasSuffix(token, `"`) {
		return unexpectedToken(token[:len(token)-1])
	}
	p := problem.New(problem.SyntaxError, "%s", text)
	if strings.HasSuffix(text, " at end of input") {
		p.Reason = problem.UnexpectedEnd
	}
	return p
}
