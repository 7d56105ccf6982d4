package shell

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"kalamlog.dev/kalam/api/wire"
)

// batch is how many rows are held at once.
const batch = 10_000

// incoming reads a reply in JSON while it comes.
type incoming struct {
	d     *json.Decoder
	reply wire.SQLReply

	// full is called whenever the last result has batch rows, which are forgotten then.
	full func(results []wire.Result) error
}

var errNoReply = errors.New("the reply is not a result, is this a Kalam server?")

// read reads the whole reply. Of results that were longer than a batch it has the rest of the rows.
func (in *incoming) read(body io.Reader) error {
	in.d = json.NewDecoder(body)
	rest := make(map[string]json.RawMessage)
	err := in.object(func(key string) error {
		if key == "results" {
			return in.array(in.result)
		}
		return in.keep(rest, key)
	})
	if err != nil {
		return err
	}
	return fill(rest, &in.reply)
}

// result reads the next one.
func (in *incoming) result() error {
	in.reply.Results = append(in.reply.Results, wire.Result{})
	r := &in.reply.Results[len(in.reply.Results)-1]
	rest := make(map[string]json.RawMessage)
	err := in.object(func(key string) error {
		switch key {
		case "columns":
			return in.value(&r.Columns)
		case "rows":
			return in.array(func() error { return in.row(r) })
		}
		return in.keep(rest, key)
	})
	if err != nil {
		return err
	}
	return fill(rest, r)
}

func (in *incoming) row(r *wire.Result) error {
	if len(r.Rows) == batch {
		if err := in.full(in.reply.Results); err != nil {
			return err
		}
		r.Rows = r.Rows[:0]
	}
	var row []json.RawMessage
	err := in.value(&row)
	r.Rows = append(r.Rows, row)
	return err
}

// object reads one, whose values are read by value.
func (in *incoming) object(value func(key string) error) error {
	if _, err := in.begin('{'); err != nil {
		return err
	}
	for in.d.More() {
		key, err := in.d.Token()
		if err != nil {
			return broken(err)
		}
		if err := value(key.(string)); err != nil {
			return err
		}
	}
	_, err := in.d.Token()
	return broken(err)
}

// array reads one, or null, whose values are read by value.
func (in *incoming) array(value func() error) error {
	if null, err := in.begin('['); null || err != nil {
		return err
	}
	for in.d.More() {
		if err := value(); err != nil {
			return err
		}
	}
	_, err := in.d.Token()
	return broken(err)
}

func (in *incoming) begin(with json.Delim) (null bool, err error) {
	t, err := in.d.Token()
	if err != nil {
		return false, broken(err)
	}
	if t != nil && t != with {
		return false, errNoReply
	}
	return t == nil, nil
}

func (in *incoming) value(to any) error { return broken(in.d.Decode(to)) }

func (in *incoming) keep(rest map[string]json.RawMessage, key string) error {
	var raw json.RawMessage
	err := in.value(&raw)
	rest[key] = raw
	return err
}

// broken says what an error in the middle of a reply means.
func broken(err error) error {
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		return errNoReply
	}
	if err != nil {
		return fmt.Errorf("the reply ended early: %w", err)
	}
	return nil
}

// fill sets the other members of an object.
func fill(members map[string]json.RawMessage, to any) error {
	raw, err := json.Marshal(members)
	if err == nil {
		err = json.Unmarshal(raw, to)
	}
	if err != nil {
		return errNoReply
	}
	return nil
}
