package script

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// null is the word for a missing string, byte string or list.
const null = "null"

// defaults are values for fields whose default in kmsg is of no use to a script.
var defaults = map[string]int64{
	"Acks": -1, "ReplicaID": -1, "PartitionMaxBytes": 1 << 20, "TimeoutMillis": 30_000,
	"TransactionTimeoutMillis": 60_000, "SessionTimeoutMillis": 60_000,
}

// newRequest builds a request from its name, its version and its fields.
func newRequest(terms []term) (kmsg.Request, error) {
	if len(terms) < 2 {
		return nil, fmt.Errorf("a request needs a name and a version, such as %q", "Fetch v12")
	}
	version, err := strconv.ParseInt(strings.TrimPrefix(terms[1].word, "v"), 10, 16)
	if err != nil {
		return nil, fmt.Errorf("%q is not a version", terms[1].word)
	}
	for key := range int16(kmsg.MaxKey + 1) {
		if strings.EqualFold(kmsg.NameForKey(key), terms[0].word) {
			q := kmsg.RequestForKey(key)
			v := reflect.ValueOf(q).Elem()
			setDefaults(v)
			q.SetVersion(int16(version))
			return q, setFields(v, terms[2:])
		}
	}
	return nil, fmt.Errorf("unknown request %q", terms[0].word)
}

func setDefaults(v reflect.Value) {
	if d, ok := reflect.TypeAssert[interface{ Default() }](v.Addr()); ok {
		d.Default()
	}
	for name, value := range defaults {
		if f := v.FieldByName(name); f.IsValid() {
			f.SetInt(value)
		}
	}
}

func setFields(v reflect.Value, fields []term) error {
	for _, t := range fields {
		f := v
		for name := range strings.SplitSeq(t.name, ".") {
			path := pathTo(f.Type(), name)
			if path == nil {
				return fmt.Errorf("%s has no field %q", v.Type(), t.name)
			}
			for _, i := range path {
				f = firstElement(f).Field(i)
			}
		}
		if err := set(f, t); err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
	}
	return nil
}

// pathTo returns the field indexes that lead to the least nested field of a name, or nil.
func pathTo(t reflect.Type, name string) []int {
	if t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	if f, ok := t.FieldByName(name); ok {
		return f.Index
	}
	var best []int
	for i := range t.NumField() {
		if p := pathTo(t.Field(i).Type, name); p != nil && (best == nil || len(p)+1 < len(best)) {
			best = append([]int{i}, p...)
		}
	}
	return best
}

// firstElement returns v if it is a struct, and otherwise its first element, which it may add.
func firstElement(v reflect.Value) reflect.Value {
	if v.Kind() != reflect.Slice {
		return v
	}
	if v.Len() == 0 {
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		setDefaults(v.Index(0))
	}
	return v.Index(0)
}

func set(v reflect.Value, t term) error {
	switch kind := v.Kind(); {
	case t.word == null && (kind == reflect.Pointer || kind == reflect.Slice):
		v.SetZero()
		return nil
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return set(v.Elem(), t)
	case kind == reflect.Struct && t.open == "{":
		setDefaults(v)
		return setFields(v, t.terms)
	case v.Type() == reflect.TypeFor[[]byte]():
		return setBytes(v, t)
	case kind == reflect.Slice:
		elements := t.elements()
		v.Set(reflect.MakeSlice(v.Type(), len(elements), len(elements)))
		for i, e := range elements {
			if err := set(v.Index(i), e); err != nil {
				return err
			}
		}
		return nil
	case t.open != "":
		return fmt.Errorf("unexpected %s for a value of type %s", t.open, v.Type())
	}
	return setWord(v, t.word)
}

// setBytes sets a byte string to a word, or to the record batch that a struct describes.
func setBytes(v reflect.Value, t term) error {
	if t.open == "" {
		v.SetBytes([]byte(t.word))
		return nil
	}
	var b Batch
	if err := set(reflect.ValueOf(&b).Elem(), t); err != nil {
		return err
	}
	v.SetBytes(b.encode())
	return nil
}

func setWord(v reflect.Value, word string) error {
	switch v.Kind() {
	case reflect.String:
		v.SetString(word)
		return nil
	case reflect.Array: // a UUID
		id, err := hex.DecodeString(word)
		reflect.Copy(v, reflect.ValueOf(id))
		return err
	case reflect.Bool:
		b, err := strconv.ParseBool(word)
		v.SetBool(b)
		return err
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		n, err := strconv.ParseInt(word, 10, v.Type().Bits())
		v.SetInt(n)
		return err
	default:
		return fmt.Errorf("%q is not a value of type %s", word, v.Type())
	}
}
