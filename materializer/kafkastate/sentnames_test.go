package kafkastate

import (
	"encoding/hex"
	"reflect"
	"testing"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

func TestFormatOfTopicNames(t *testing.T) {
	t.Parallel()
	name := mutation.SentName{Hash: 3, Since: 4, Checksum: 5}
	m := mutation.Mutation{Row: []byte{mutation.PublishRows}}.WithOrigin(mutation.Origin{Name: name})
	if got := hex.EncodeToString(m.Row); got != "06020003080505" {
		t.Errorf("the origin is %s", got)
	}
	s := producerState{
		namedBatches: namedBatches{name: name},
		others:       []namedBatches{{mutation.SentName{Hash: 7}, []sentBatch{{0, 1, 9, 0}}}},
	}
	raw := s.append(nil)
	if got := hex.EncodeToString(raw); got != "00000000000000"+"0000"+"030805"+"01"+"070000"+"01000109" {
		t.Errorf("the state is %s", got)
	}
	if got, err := decodeProducer(raw); err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("decoded %+v: %v", got, err)
	}

	m = mutation.Mutation{Row: []byte{mutation.PublishRows}}.WithOrigin(mutation.Origin{Name: name, Digest: 8})
	if got := hex.EncodeToString(m.Row); got != "0606000308050805" {
		t.Errorf("the origin with a digest is %s", got)
	}
	s.others[0].sent[0].digest = 8
	if got := hex.EncodeToString(s.append(nil)); got != hex.EncodeToString(raw)+"08" {
		t.Errorf("the state with a digest is %s", got)
	}
	if got, err := decodeProducer(s.append(nil)); err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("decoded %+v: %v", got, err)
	}
}

func TestBatchesWithoutANameCountForTheFirstName(t *testing.T) {
	t.Parallel()
	s := producerState{namedBatches: namedBatches{sent: []sentBatch{{0, 0, 9, 0}}}}
	h := &recordbatch.Header{ProducerID: 1, Records: 1}
	for hash := range uint64(2 * rememberedNames) {
		o := &mutation.Origin{Name: mutation.SentName{Hash: hash + 1, Since: 1, Checksum: 2}}
		if at, refused := s.admit(new(catalog.Table), h, o, 10, 0); refused != nil || (at == 9) != (hash == 0) {
			t.Fatalf("name %d: offset %d: %v", hash, at, refused)
		}
	}
	if len(s.others) != rememberedNames {
		t.Errorf("%d names are kept", len(s.others))
	}
}
