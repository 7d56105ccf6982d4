package payload

import (
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// knownMessages are the messages that stand for one value.
var knownMessages = map[protoreflect.FullName]valueReader{
	"google.protobuf.Timestamp":   readTimestamp,
	"google.protobuf.Duration":    readAsJSON(func() proto.Message { return new(durationpb.Duration) }),
	"google.protobuf.Struct":      readAsJSON(func() proto.Message { return new(structpb.Struct) }),
	"google.protobuf.Value":       readAsJSON(func() proto.Message { return new(structpb.Value) }),
	"google.protobuf.ListValue":   readAsJSON(func() proto.Message { return new(structpb.ListValue) }),
	"google.protobuf.DoubleValue": wrapped(protoreflect.DoubleKind),
	"google.protobuf.FloatValue":  wrapped(protoreflect.FloatKind),
	"google.protobuf.Int64Value":  wrapped(protoreflect.Int64Kind),
	"google.protobuf.UInt64Value": wrapped(protoreflect.Uint64Kind),
	"google.protobuf.Int32Value":  wrapped(protoreflect.Int32Kind),
	"google.protobuf.UInt32Value": wrapped(protoreflect.Uint32Kind),
	"google.protobuf.BoolValue":   wrapped(protoreflect.BoolKind),
	"google.protobuf.StringValue": wrapped(protoreflect.StringKind),
	"google.protobuf.BytesValue":  wrapped(protoreflect.BytesKind),
	"google.type.Date":            readDate,
	"google.type.TimeOfDay":       readTimeOfDay,
	"google.type.Decimal":         readDecimalText,
	"confluent.type.Decimal":      readDecimal,
}

// integers reads the integer fields of a message that have the numbers 1 to 4; others are skipped.
func integers(message []byte) (all [5]int64, err error) {
	for len(message) > 0 {
		number, wire, tag := protowire.ConsumeTag(message)
		if tag < 0 {
			return all, errShort
		}
		size := protowire.ConsumeFieldValue(number, wire, message[tag:])
		if size < 0 {
			return all, errShort
		}
		if int(number) < len(all) && wire == protowire.VarintType {
			n, _ := protowire.ConsumeVarint(message[tag:])
			all[number] = int64(n)
		}
		message = message[tag+size:]
	}
	return all, nil
}

// first returns the value of field 1, which has a length; the last one counts.
func first(message []byte) (value []byte) {
	for b := range embedded(message, 1) {
		value = b
	}
	return value
}

// readAsJSON reads what Protobuf itself has a form in JSON for.
func readAsJSON(empty func() proto.Message) valueReader {
	return func(dst, message []byte) ([]byte, error) {
		m := empty()
		if err := (proto.UnmarshalOptions{RecursionLimit: maxDepth}).Unmarshal(message, m); err != nil {
			return dst, err
		}
		text, err := protojson.Marshal(m)
		return append(dst, text...), err
	}
}

// wrapped reads a message with a single field, which tells 0 from nothing.
func wrapped(k protoreflect.Kind) valueReader { return wrappedField(messageField{kind: k}) }

func wrappedField(f messageField) valueReader {
	f.number = 1
	t := &messageType{fields: []messageField{f}, places: map[protowire.Number]int{1: 0}}
	return func(dst, message []byte) ([]byte, error) {
		in := messageInput{ends: make([]chain, 1)}
		if err := in.find(t, message, 0); err != nil {
			return dst, err
		}
		return in.field(dst, &t.fields[0], in.ends[0].first)
	}
}

func readTimestamp(dst, message []byte) ([]byte, error) {
	n, err := integers(message)
	if err != nil {
		return dst, err
	}
	seconds, nanos := n[1], n[2]
	const most = math.MaxInt64 / 1_000_000
	if seconds > most || seconds < -most-1 || nanos < 0 || nanos > 999_999_999 {
		return dst, errInstant
	}
	micros := seconds*1_000_000 + nanos/1000
	if seconds != 0 && (micros < 0) != (seconds < 0) {
		return dst, errInstant
	}
	return appendInstant(dst, datum.TimestampTZ, micros)
}

func appendInstant(dst []byte, k datum.Kind, i int64) ([]byte, error) {
	v, err := instant(k, i)
	if err != nil {
		return dst, err
	}
	return datum.AppendJSON(dst, v), nil
}

func readDate(dst, message []byte) ([]byte, error) {
	n, err := integers(message)
	if err != nil {
		return dst, err
	}
	year, month, day := n[1], n[2], n[3]
	// The year 0 marks a date without a year.
	if year == 0 || year != int64(int32(year)) || month < 1 || month > 12 || day < 1 || day > 31 {
		return dst, errInstant
	}
	date := time.Date(int(year), time.Month(month), int(day), 0, 0, 0, 0, time.UTC)
	if date.Day() != int(day) { // the month is shorter
		return dst, errInstant
	}
	return appendInstant(dst, datum.Date, date.Unix()/86400)
}

func readTimeOfDay(dst, message []byte) ([]byte, error) {
	n, err := integers(message)
	if err != nil {
		return dst, err
	}
	for i, most := range []int64{0, 24, 59, 59, 999_999_999} {
		if n[i] < 0 || n[i] > most {
			return dst, errInstant
		}
	}
	return appendInstant(dst, datum.Time, (n[1]*3600+n[2]*60+n[3])*1_000_000+n[4]/1000)
}

func readDecimalText(dst, message []byte) ([]byte, error) {
	if _, err := integers(message); err != nil { // it is truncated
		return dst, err
	}
	return jsontext.AppendString(dst, first(message)), nil
}

func readDecimal(dst, message []byte) ([]byte, error) {
	n, err := integers(message)
	if err != nil {
		return dst, err
	}
	return appendDecimal(dst, first(message), int(int32(n[3]))), nil
}
