package pgvalue

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

const (
	maxDimensions = 6
	maxElements   = 1 << 22 // an element takes 48 bytes of memory for 2 bytes of input
)

var (
	errLowerBound = unsupported("the lower bound of an array must be 1")
	errArraySize  = outOfRange("54000", "array size exceeds the maximum allowed (%d)", maxElements)
	arrayBounds   = regexp.MustCompile(`^\[(?:([-+]?\d+):)?([-+]?\d+)\]\s*`)
)

func isVector(t *Type) bool { return t.OID == Int2Vector || t.OID == OIDVector }

// base returns the type of the innermost elements of an array, and its number of dimensions.
func base(t Type) (element Type, dimensions int) {
	for element = t; element.IsArray() && element.OID == t.OID; dimensions++ {
		element = element.Element()
	}
	return element, dimensions
}

// WithDimensions returns an array type with n dimensions. It leaves other types unchanged, and all if n is 0.
func (t Type) WithDimensions(n int) Type {
	if n == 0 || !t.IsArray() || isVector(&t) {
		return t
	}
	t, _ = base(t)
	for range min(n, maxDimensions) {
		t = t.Array()
	}
	return t
}

// Dimensions returns the number of dimensions with which the input of an array begins, or 0 if it is empty.
func Dimensions(src []byte, binary bool) int {
	if binary && len(src) >= arrayHeader {
		return int(src[3])
	}
	rest := bytes.TrimLeft(src, "{"+spaces)
	if bytes.HasPrefix(rest, []byte("}")) {
		return 0
	}
	return bytes.Count(src[:len(src)-len(rest)], []byte("{"))
}

// Fitting returns the array type t with the dimensions of v, if v has its type of elements.
func (t Type) Fitting(v datum.Value) Type {
	n := 0
	for ; v.Kind() == datum.List && len(v.List()) > 0; n++ {
		v = v.List()[0]
	}
	if element, _ := base(t); v.IsNull() || v.Kind() == element.Held.Kind {
		return t.WithDimensions(n)
	}
	return t
}

// nest arranges the elements of an array in lists. Kalam's types have a fixed number of dimensions.
func nest(values []datum.Value, lengths []int, dimensions int) (datum.Value, error) {
	if len(values) == 0 {
		return datum.ListOf(nil), nil
	}
	if len(lengths) != dimensions {
		return datum.Value{}, unsupported("the array has %d dimensions, but its type declares %d", len(lengths), dimensions)
	}
	for _, n := range slices.Backward(lengths) {
		var lists []datum.Value
		for list := range slices.Chunk(values, n) {
			lists = append(lists, datum.ListOf(list))
		}
		values = lists
	}
	return values[0], nil
}

func (st Style) parseArray(text string, t Type) (_ datum.Value, err error) {
	s := arrayScanner{rest: trim(text)}
	if isVector(&t) {
		for word := range strings.FieldsSeq(text) {
			if s.values = append(s.values, datum.TextOf(word)); len(s.values) > maxElements {
				return datum.Value{}, errArraySize
			}
		}
		s.dimensions, s.lengths[0] = 1, len(s.values)
	} else if err = s.scan(); err != nil {
		return datum.Value{}, err
	}
	element, dimensions := base(t)
	for i, v := range s.values {
		if s.values[i], err = st.Convert(v, element); err != nil {
			return datum.Value{}, err
		}
	}
	return nest(s.values, s.lengths[:s.dimensions], dimensions)
}

// arrayScanner splits the text of an array into the texts of its elements.
type arrayScanner struct {
	rest       string
	values     []datum.Value
	lengths    [maxDimensions]int
	dimensions int
}

func (s *arrayScanner) scan() error {
	text := s.rest
	var declared []int
	for m := arrayBounds.FindStringSubmatch(text); m != nil; m = arrayBounds.FindStringSubmatch(s.rest) {
		if m[1] != "" && m[1] != "1" {
			return errLowerBound
		}
		n, _ := strconv.Atoi(m[2]) // an overflow matches no length
		declared, s.rest = append(declared, n), s.rest[len(m[0]):]
	}
	ok := (declared == nil || s.take('=')) && s.take('{') && (s.take('}') || s.list(0)) && s.rest == ""
	if len(s.values) > maxElements {
		return errArraySize
	}
	if !ok || declared != nil && !slices.Equal(declared, s.lengths[:s.dimensions]) {
		return invalid("22P02", "malformed array literal: %s", quoted(text))
	}
	return nil
}

// take skips white space, and then c if it is the next character.
func (s *arrayScanner) take(c byte) bool {
	if s.rest = trim(s.rest); s.rest == "" || s.rest[0] != c {
		return false
	}
	s.rest = s.rest[1:]
	return true
}

// list reads what follows an opening brace.
func (s *arrayScanner) list(depth int) bool {
	n := 0
	for more := true; more; more = s.take(',') {
		if n++; s.take('{') {
			if depth+1 == maxDimensions || !s.list(depth+1) {
				return false
			}
			continue
		}
		if s.dimensions == 0 {
			s.dimensions = depth + 1
		}
		if s.dimensions != depth+1 || len(s.values) > maxElements || !s.element() {
			return false
		}
	}
	if s.lengths[depth] == 0 {
		s.lengths[depth] = n
	}
	return s.lengths[depth] == n && s.take('}')
}

func (s *arrayScanner) element() bool {
	inQuotes, stop := s.take('"'), `"{},`
	if inQuotes {
		stop = `"`
	}
	text, length, literal := make([]byte, 0, 64), 0, inQuotes
	for ; s.rest != "" && strings.IndexByte(stop, s.rest[0]) < 0; s.rest = s.rest[1:] {
		escaped := s.rest[0] == '\\' && len(s.rest) > 1
		if escaped {
			s.rest, literal = s.rest[1:], true
		}
		if text = append(text, s.rest[0]); inQuotes || escaped || strings.IndexByte(spaces, s.rest[0]) < 0 {
			length = len(text)
		}
	}
	v := datum.TextOf(string(text[:length]))
	if !literal && strings.EqualFold(v.Str(), "null") {
		v = datum.Value{}
	}
	if s.values = append(s.values, v); inQuotes {
		return s.take('"')
	}
	return length > 0
}

func (st Style) appendArray(dst []byte, values []datum.Value, t *Type) []byte {
	var element Type
	if t.IsArray() {
		element = t.Element()
	}
	open, separator, end := "{", ",", "}"
	if isVector(t) {
		open, separator, end = "", " ", ""
	}
	dst = append(dst, open...)
	for i, v := range values {
		if i > 0 {
			dst = append(dst, separator...)
		}
		start := len(dst)
		if dst = st.AppendText(dst, v, &element); !v.IsNull() && (v.Kind() != datum.List || isVector(&element)) {
			dst = quoteElement(dst, start)
		}
	}
	return append(dst, end...)
}

// quoteElement quotes dst[start:] if an array needs that.
func quoteElement(dst []byte, start int) []byte {
	text := dst[start:]
	if len(text) > 0 && !bytes.ContainsAny(text, `"\{},`+spaces) && !bytes.EqualFold(text, []byte("null")) {
		return dst
	}
	dst = append(dst, '"')
	for _, c := range text {
		if c == '"' || c == '\\' {
			dst = append(dst, '\\')
		}
		dst = append(dst, c)
	}
	return append(append(dst[:start], dst[start+len(text):]...), '"')
}

// A binary array begins with 32-bit words: the number of dimensions, whether it has NULLs, the OID of the
// elements, and the length and lower bound of each dimension.
const arrayHeader = 12

func lowerBound(t *Type) int {
	if isVector(t) {
		return 0
	}
	return 1
}

func (st Style) appendBinaryArray(dst []byte, v datum.Value, t *Type) (_ []byte, err error) {
	element, dimensions := base(*t)
	values := v.List()
	bounds := []int{len(values), lowerBound(t)}
	for ; dimensions > 1 && len(values) > 0; dimensions-- {
		var inner []datum.Value
		for _, list := range values {
			if list.Kind() != datum.List || len(list.List()) != len(values[0].List()) {
				return dst, invalid("2202E", "multidimensional arrays must have sub-arrays with matching dimensions")
			}
			inner = append(inner, list.List()...)
		}
		bounds, values = append(bounds, len(inner)/len(values), 1), inner
	}
	if len(values) == 0 && !isVector(t) {
		bounds = nil
	}
	hasNulls := min(1, slices.IndexFunc(values, datum.Value.IsNull)+1)
	dst = appendWords(appendWords(dst, len(bounds)/2, hasNulls, int(element.OID)), bounds...)
	for i := 0; i < len(values) && err == nil; i++ {
		dst, err = st.AppendField(dst, values[i], &element)
	}
	return dst, err
}

func (st Style) parseBinaryArray(src []byte, t Type) (datum.Value, error) {
	if len(src) < arrayHeader || network.Uint32(src) > maxDimensions || len(src) < arrayHeader+8*int(src[3]) {
		return datum.Value{}, errBinary
	}
	element, dimensions := base(t)
	if oid := network.Uint32(src[8:]); oid != element.OID && element.Held.Enum == nil {
		return datum.Value{}, invalid("42804", "binary data has array element type %d instead of expected %d", oid, element.OID)
	}
	lengths := make([]int, src[3])
	count, src := min(1, len(lengths)), src[arrayHeader:]
	for i := range lengths {
		lengths[i] = int(network.Uint32(src))
		if count *= lengths[i]; count > maxElements {
			return datum.Value{}, errArraySize
		}
		if count > 0 && int(signed(src[4:8])) != lowerBound(&t) {
			return datum.Value{}, errLowerBound
		}
		src = src[8:]
	}
	values, err := st.parseFields(src, count, element)
	if err != nil {
		return datum.Value{}, err
	}
	return nest(values, lengths, dimensions)
}

func (st Style) parseFields(src []byte, count int, t Type) (_ []datum.Value, err error) {
	values := make([]datum.Value, 0, min(count, len(src)/4))
	for len(values) < count && len(src) >= 4 {
		var v datum.Value
		n := int(signed(src[:4]))
		if src = src[4:]; n < -1 || n > len(src) {
			return nil, errBinary
		}
		if n >= 0 {
			if v, err = st.ParseBinary(src[:n], t); err != nil {
				return nil, err
			}
			src = src[n:]
		}
		values = append(values, v)
	}
	if len(values) != count || len(src) > 0 {
		return nil, errBinary
	}
	return values, nil
}
