package parse

import "kalamlog.dev/kalam/internal/problem"

// ExecuteAs is EXECUTE AS USER 'User' (Statements).
type ExecuteAs struct {
	User       string
	Statements Part // one or more, separated by semicolons
}

func (ExecuteAs) statement() {}

// executeAs reads AS USER 'user' (statements).
func (n *native) executeAs() Statement {
	n.expect("as", "user")
	x := ExecuteAs{User: n.literal()}
	x.Statements = n.inBrackets()
	if n.err == nil && x.User == "" {
		n.fail(problem.New(problem.SyntaxError, "the name of the user is empty").At(1))
	}
	return n.finish(x)
}
