package parse

import (
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
)

// ExecuteAs is EXECUTE AS USER 'User' (Statements).
type ExecuteAs struct {
	User       string
	UserParam  int  // if not 0, the name is the value of this parameter
	Statements Part // one or more, separated by semicolons
}

func (ExecuteAs) statement() {}

// IsExecuteAs reports whether the statement is EXECUTE AS.
func (p Piece) IsExecuteAs() bool { return p.tokens.isExecuteAs() }

// executeAs reads AS USER {'user' | $n} (statements).
func (n *native) executeAs() Statement {
	n.expect("as", "user")
	var x ExecuteAs
	if n.tok.Kind == TokenParam {
		x.UserParam, _ = strconv.Atoi(n.tok.Text[1:])
		n.advance()
	} else {
		x.User = n.literal()
	}
	x.Statements = n.inBrackets()
	if n.err == nil && x.User == "" && x.UserParam == 0 {
		n.fail(problem.New(problem.SyntaxError, "the name of the user is empty").At(1))
	}
	return n.finish(x)
}
