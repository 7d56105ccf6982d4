package script

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errorField is the name under which a script expects the error codes of a response.
const errorField = "Error"

// response is a decoded response with what is derived from it.
type response struct {
	body    reflect.Value
	derived map[string][]string
}

func newResponse(q kmsg.Request, body kmsg.Response) (*response, error) {
	r := &response{body: reflect.ValueOf(body).Elem(), derived: map[string][]string{}}
	var names []string
	for _, code := range collect(r.body, "ErrorCode") {
		if err := kerr.TypedErrorForCode(int16(code.Int())); err != nil {
			names = append(names, err.Message)
		}
	}
	slices.Sort(names)
	r.derived[errorField] = slices.Compact(names)
	if fetch, ok := q.(*kmsg.FetchRequest); ok {
		return r, r.decodeRecords(fetch, body.(*kmsg.FetchResponse))
	}
	return r, nil
}

// decodeRecords derives the records that a consumer would get.
func (r *response) decodeRecords(q *kmsg.FetchRequest, body *kmsg.FetchResponse) error {
	var o kgo.ProcessFetchPartitionOpts
	if q.IsolationLevel == 1 {
		o.IsolationLevel = kgo.ReadCommitted()
	}
	var keys, values, offsets []string
	for _, t := range body.Topics {
		for _, p := range t.Partitions {
			fetched, _ := kgo.ProcessFetchPartition(o, &p, kgo.DefaultDecompressor(), nil)
			if fetched.Err != nil && p.ErrorCode == 0 {
				return fetched.Err
			}
			for _, record := range fetched.Records {
				keys = append(keys, words(reflect.ValueOf(record.Key))...)
				values = append(values, words(reflect.ValueOf(record.Value))...)
				offsets = append(offsets, strconv.FormatInt(record.Offset, 10))
			}
		}
	}
	r.derived["Keys"], r.derived["Values"], r.derived["Offsets"] = keys, values, offsets
	return nil
}

// field returns the values of all fields at a path.
func (r *response) field(path string) ([]string, error) {
	if values, ok := r.derived[path]; ok {
		return values, nil
	}
	found := []reflect.Value{r.body}
	for name := range strings.SplitSeq(path, ".") {
		if pathTo(r.body.Type(), name) == nil {
			return nil, fmt.Errorf("%s has no field %q", r.body.Type(), path)
		}
		var inner []reflect.Value
		for _, v := range found {
			inner = append(inner, collect(v, name)...)
		}
		found = inner
	}
	var values []string
	for _, v := range found {
		values = append(values, words(v)...)
	}
	return values, nil
}

// collect returns the fields of a name at any depth of v.
func collect(v reflect.Value, name string) []reflect.Value {
	var found []reflect.Value
	switch {
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			found = append(found, collect(v.Index(i), name)...)
		}
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == name {
				found = append(found, v.Field(i))
			} else {
				found = append(found, collect(v.Field(i), name)...)
			}
		}
	}
	return found
}

// words formats a value as a script writes it, with one word for each element of a list.
func words(v reflect.Value) []string {
	isBytes := v.Type() == reflect.TypeFor[[]byte]()
	switch {
	case (isBytes || v.Kind() == reflect.Pointer) && v.IsNil():
		return []string{null}
	case isBytes:
		return []string{string(v.Bytes())}
	case v.Kind() == reflect.Pointer:
		return words(v.Elem())
	case v.Kind() == reflect.Array:
		return []string{fmt.Sprintf("%x", v)}
	case v.CanInt():
		return []string{strconv.FormatInt(v.Int(), 10)}
	case v.Kind() == reflect.Slice:
		var all []string
		for i := range v.Len() {
			all = append(all, words(v.Index(i))...)
		}
		return all
	}
	return []string{fmt.Sprint(v)}
}

// check compares the response with the expected fields and returns the variables to store.
func (r *response) check(expected []term) (map[string]string, error) {
	if !slices.ContainsFunc(expected, func(t term) bool { return t.name == errorField }) {
		expected = append([]term{{name: errorField, open: "["}}, expected...)
	}
	stored := map[string]string{}
	for _, t := range expected {
		got, err := r.field(t.name)
		if err != nil {
			return nil, err
		}
		var want []string
		for i, e := range t.elements() {
			if variable, ok := strings.CutPrefix(e.word, "?"); ok && i < len(got) {
				stored[variable], e.word = got[i], got[i]
			}
			want = append(want, e.word)
		}
		if !slices.Equal(got, want) {
			messages, _ := r.field("ErrorMessage") // not every response has any
			return nil, fmt.Errorf("%s is %q, want %q (messages: %q)", t.name, got, want, messages)
		}
	}
	return stored, nil
}

// transientErrors are those after which a client waits and sends the same request again.
var transientErrors = []string{
	"COORDINATOR_LOAD_IN_PROGRESS", "COORDINATOR_NOT_AVAILABLE", "NOT_COORDINATOR",
	"CONCURRENT_TRANSACTIONS", "LEADER_NOT_AVAILABLE", kerr.NotLeaderForPartition.Message,
}

func (r *response) transient() bool {
	return slices.ContainsFunc(r.derived[errorField], func(name string) bool {
		return slices.Contains(transientErrors, name)
	})
}
