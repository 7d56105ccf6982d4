package large

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// kind is the phase that a command belongs to.
type kind string

const (
	begin   kind = "begin"
	stage   kind = "stage"
	decide  kind = "decide"
	advance kind = "advance"
	discard kind = "discard"
	revoke  kind = "revoke"
)

// command is the Key of a mutation.Large. All but decide are alone in their batch, and may be repeated.
type command struct {
	Kind kind `json:"kind"`
	ID   ID   `json:"id"`

	Node   log.NodeID   `json:"node,omitempty"`   // of begin
	Tables []assumption `json:"tables,omitempty"` // of begin
	Chunk  int          `json:"chunk,omitempty"`  // of stage, its number; of decide, their count
	Rows   int64        `json:"rows,omitempty"`   // of begin, Record.Rows; of decide, Transaction.Rows
	Space  int64        `json:"space,omitempty"`  // of begin and decide, Record.Space

	data []byte // of stage, the chunk
}

// assumption is the stored form of a Table.
type assumption struct {
	ID       log.TableID  `json:"id"`
	Written  bool         `json:"written,omitempty"`
	Kept     bool         `json:"kept,omitempty"`
	New      bool         `json:"new,omitempty"`
	Revision uint64       `json:"revision,omitempty"`
	Ends     []log.Offset `json:"ends,omitempty"`
}

func (c command) mutation(group log.GroupID) mutation.Mutation {
	return mutation.Mutation{
		Op: mutation.Large, Partition: log.Partition{Table: catalog.SystemCluster, ID: log.PartitionID(group - 1)},
		Schema: 1, Version: mutation.AnyVersion, Key: encode(c), Row: c.data,
	}
}

func chunkKey(number int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(number)) }

func encode(v any) []byte {
	raw, _ := json.Marshal(v) // it has only numbers and strings
	return raw
}

// decode rejects the fields of a newer release.
func decode(raw []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return errors.Join(mutation.ErrBatch, err)
	}
	return nil
}
