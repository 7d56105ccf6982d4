package expr

// Input is Constant for a value that a new statement gives: it also returns the error of
// Program.Misread.
func (b *Budget) Input(n Node) (Value, error) {
	if l, ok := n.(Literal); ok {
		return l.Value, nil
	}
	p, err := b.Compile(n, nil)
	if err == nil {
		err = p.Misread()
	}
	switch {
	case err != nil:
		return Value{}, err
	case b == nil:
		return p.Eval(Values(nil))
	}
	return b.run(p)
}
