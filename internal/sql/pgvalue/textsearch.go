package pgvalue

// searchValue is a value of package textsearch.
type searchValue interface {
	String() string
	AppendWire(dst []byte) []byte
}

func searchForm[T searchValue](parse func(string) (T, error), ofWire func([]byte) (T, bool)) textForm {
	return textForm{
		canonical: func(text string) (string, error) {
			x, err := parse(text)
			if err != nil {
				return "", err
			}
			return x.String(), nil
		},
		send: func(dst []byte, text string) ([]byte, error) {
			x, err := parse(text)
			if err != nil {
				return dst, err
			}
			return x.AppendWire(dst), nil
		},
		receive: func(src []byte) (string, error) {
			if x, ok := ofWire(src); ok {
				return x.String(), nil
			}
			return "", errBinary
		},
	}
}
