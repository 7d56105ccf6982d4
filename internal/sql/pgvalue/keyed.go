package pgvalue

import (
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// IsKeyed reports whether t is a network address, a range, a timetz, or an array of them. A query holds
// such a value as a key: a Blob with the equality and the order of the type. It returns the value as text.
// A column stores canonical text, so the Held of its type is Text.
func (t Type) IsKeyed() bool {
	d := byOID[t.OID]
	return d != nil && isKeyed(d.OID)
}

func isKeyed(oid uint32) bool { return isAddress(oid) || oid == TimeTZ || subtypeOf(oid) != 0 }

func isAddress(oid uint32) bool { return oid == Inet || oid == CIDR }

// heldKey converts a key to the form in which t is held.
func (t Type) heldKey(key datum.Value, err error) (datum.Value, error) {
	if err != nil || t.Held.Kind == datum.Blob {
		return key, err
	}
	return datum.TextOf(string(AppendText(nil, key, &t, time.UTC))), nil
}

func (st Style) parseKeyed(text string, oid uint32) (datum.Value, error) {
	if isAddress(oid) {
		return parseAddress(text, oid)
	}
	if oid == TimeTZ {
		return st.parseTimeTZ(text)
	}
	return st.parseRange(text, Builtin(oid).Subtype())
}

func (st Style) appendKeyed(dst []byte, key datum.Value, oid uint32) []byte {
	if isAddress(oid) {
		return AppendAddress(dst, AddressOf(key), oid == CIDR)
	}
	if oid == TimeTZ {
		return timeTZOf(key).appendText(dst)
	}
	return st.appendRange(dst, RangeOf(key), Builtin(oid).Subtype())
}

func (st Style) parseBinaryKeyed(src []byte, oid uint32) (datum.Value, error) {
	if isAddress(oid) {
		return parseBinaryAddress(src, oid)
	}
	if oid == TimeTZ {
		return parseBinaryTimeTZ(src)
	}
	return st.parseBinaryRange(src, Builtin(oid).Subtype())
}

// appendBinaryKeyed converts a value from its text format.
func (st Style) appendBinaryKeyed(dst []byte, text string, t *Type) ([]byte, error) {
	if err := st.checkRereadable(*t); err != nil {
		return dst, err
	}
	key, err := st.parseKeyed(text, t.OID)
	if err != nil {
		return dst, err
	}
	if isAddress(t.OID) {
		return appendBinaryAddress(dst, AddressOf(key), t.OID), nil
	}
	if t.OID == TimeTZ {
		return timeTZOf(key).appendBinary(dst), nil
	}
	return st.appendBinaryRange(dst, RangeOf(key), t.Subtype())
}

// checkRereadable refuses a type whose text would be ambiguous.
func (st Style) checkRereadable(t Type) error {
	if element, _ := base(t); st.dates != datesISO && st.Affecting(element, false) == st.DateStyle() {
		return unsupported("the binary output of a record or range with a date or time requires DateStyle ISO")
	}
	return nil
}
