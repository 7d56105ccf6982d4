package log

// SplitStep is a Step that can ask to be committed after an entry. Otherwise it is up to each
// replica how many entries share a Step.
type SplitStep interface {
	// EndsHere reports whether the Step must be committed before the next entry is applied.
	EndsHere() bool
}

func endsHere(s Step) bool {
	split, ok := s.(SplitStep)
	return ok && split.EndsHere()
}
