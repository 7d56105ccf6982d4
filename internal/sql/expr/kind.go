package expr

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Kind is the kind of a Type, without parameters such as a precision.
type Kind uint8

// The kinds. Their numbers are stored in rows, mutations and the catalog: append only.
const (
	Null Kind = iota // the type of the literal NULL; no column has it
	Bool
	SmallInt
	Integer
	BigInt
	Real
	Double
	Decimal
	Text
	Blob
	Date
	Time
	Timestamp
	TimestampTZ
	UUID
	JSON
	List
	Interval
	JSONB
)

// Kinds that only intermediate results have. They are never stored and never leave the package: the
// root of a compiled expression turns tinyInt into SmallInt and hugeInt into Decimal.
const (
	tinyInt Kind = 200 + iota // 8-bit integer: the result of sign()
	hugeInt                   // 128-bit integer: an integer literal beyond BIGINT
)

// Kinds that appear in the overloads of DuckDB's functions, but that no value has here.
const (
	utinyInt Kind = 210 + iota
	usmallInt
	uinteger
	ubigInt
	uhugeInt
	bigNum
	timeTZ
	anyList
	structKind
	bitKind
)

// columnType is all that the code needs to know of a kind, besides what it does with its values.
type columnType struct {
	name     string   // in SQL
	aliases  string   // other names in PostgreSQL and DuckDB, separated by commas
	physical Physical // how a value is stored

	// The least and the greatest number that a value stands for, of kinds that are stored as an
	// integer.
	low, high int64

	digits uint8  // decimal digits that hold every value, of integers and Bool
	hint   string // how to write a value as text

	// How DuckDB chooses a common type and an overload: the kinds that a value is cast to without
	// being asked, the cost of such a cast to this kind (0: the usual one), and the rank among kinds
	// that no such cast joins, of which the highest becomes the common one.
	becomes []Kind
	cost    int
	rank    int
}

// columnTypes lists every kind that a column can have, Null, and those of intermediate results.
// Parameters in parentheses after a name are read by parseDecimalType and WithWidth.
var columnTypes = map[Kind]columnType{
	Null: {name: "NULL", physical: PhysicalNull},
	Bool: {name: "BOOLEAN", aliases: "bool, logical", physical: PhysicalBool, digits: 1, rank: 10},
	SmallInt: {
		name: "SMALLINT", aliases: "int2, int16, short", physical: PhysicalInt16, low: math.MinInt16, high: math.MaxInt16, digits: 5,
		becomes: []Kind{Integer, BigInt, hugeInt, Real, Double, Decimal, bigNum}, rank: 14,
	},
	Integer: {
		name: "INTEGER", aliases: "int, int4, int32, signed", physical: PhysicalInt32, low: math.MinInt32, high: math.MaxInt32, digits: 10,
		becomes: []Kind{BigInt, hugeInt, Real, Double, Decimal, bigNum}, cost: 102, rank: 16,
	},
	BigInt: {
		name: "BIGINT", aliases: "int8, int64, long", physical: PhysicalInt64, low: math.MinInt64, high: math.MaxInt64, digits: 19,
		becomes: []Kind{hugeInt, Real, Double, Decimal, bigNum}, cost: 101, rank: 18,
	},
	Real: {name: "REAL", aliases: "float4", physical: PhysicalFloat32, becomes: []Kind{Double, bigNum}, rank: 22},
	Double: {
		name: "DOUBLE", aliases: "double precision, float8, float", physical: PhysicalFloat64,
		becomes: []Kind{bigNum}, cost: 104, rank: 23,
	},
	Decimal: {name: "DECIMAL", aliases: "numeric, dec", physical: PhysicalDecimal, becomes: []Kind{Real, Double}, cost: 105, rank: 21},
	Text: {
		name: "TEXT", aliases: "varchar, string, char, character, character varying, bpchar, nvarchar", physical: PhysicalBytes,
		cost: 149, rank: 77,
	},
	Blob: {
		name: "BLOB", aliases: "bytea, varbinary, binary", physical: PhysicalBytes,
		hint: `write bytes that are not printable ASCII as \x41`, rank: 101,
	},
	Date: {
		name: "DATE", physical: PhysicalInt32, low: -infinityDate, high: infinityDate,
		hint: "write it as YYYY-MM-DD", becomes: []Kind{Timestamp, TimestampTZ}, rank: 52,
	},
	Time: {
		name: "TIME", aliases: "time without time zone", physical: PhysicalInt64, low: 0, high: microsPerDay,
		hint: "write it as HH:MM:SS[.ffffff]", rank: 50,
	},
	Timestamp: {
		name: "TIMESTAMP", aliases: "datetime, timestamp without time zone, timestamp_us", physical: PhysicalInt64,
		low: -infinityTimestamp, high: infinityTimestamp,
		hint: "write it as YYYY-MM-DD HH:MM:SS[.ffffff]", becomes: []Kind{TimestampTZ}, cost: 120, rank: 55,
	},
	TimestampTZ: {
		name: "TIMESTAMPTZ", aliases: "timestamp with time zone", physical: PhysicalInt64, low: -infinityTimestamp, high: infinityTimestamp,
		hint: "write it as YYYY-MM-DD HH:MM:SS[.ffffff] with Z or an offset such as +02:00", cost: 123, rank: 55,
	},
	UUID: {name: "UUID", aliases: "guid", physical: PhysicalUUID, rank: 102},
	JSON: {name: "JSON", physical: PhysicalBytes, cost: 149, rank: 77},
	List: {name: "LIST", physical: PhysicalList, cost: 160, rank: 126},

	Interval: {name: "INTERVAL", physical: PhysicalBytes, hint: "write it as 1 day 2 hours", rank: 58},
	JSONB:    {name: "JSONB", physical: PhysicalBytes, becomes: []Kind{Text, JSON}, rank: 101},

	tinyInt: {
		name: "TINYINT", physical: PhysicalInt16, low: math.MinInt8, high: math.MaxInt8, digits: 3,
		becomes: []Kind{SmallInt, Integer, BigInt, hugeInt, Real, Double, Decimal, bigNum}, rank: 12,
	},
	hugeInt: {
		name: "HUGEINT", physical: physicalInt128, low: math.MinInt64, high: math.MaxInt64, digits: maxPrecision,
		becomes: []Kind{Real, Double, Decimal, bigNum}, cost: 103, rank: 20,
	},
	utinyInt:   {high: math.MaxUint8},
	usmallInt:  {high: math.MaxUint16},
	uinteger:   {high: math.MaxUint32},
	bigNum:     {cost: 106},
	anyList:    {cost: 160},
	structKind: {cost: 160},
}

// entries is columnTypes by number, which is faster to look up.
var entries = func() (all [1 + math.MaxUint8]columnType) {
	for k, t := range columnTypes {
		all[k] = t
	}
	return all
}()

// String returns the SQL name of the kind without parameters.
func (k Kind) String() string {
	if name := entries[k].name; name != "" {
		return name
	}
	return "KIND(" + strconv.Itoa(int(k)) + ")"
}

// IsInteger reports whether k is a kind of integers.
func (k Kind) IsInteger() bool {
	return k == SmallInt || k == Integer || k == BigInt || k == tinyInt || k == hugeInt
}

// Digits returns the number of decimal digits that hold every value of an integer kind, and 0 for
// other kinds.
func (k Kind) Digits() int {
	if !k.IsInteger() {
		return 0
	}
	return int(entries[k].digits)
}

// scalarKinds returns the kinds that a column can be declared with by name, in their order.
func scalarKinds() []Kind {
	var kinds []Kind
	for k := Bool; k < tinyInt; k++ {
		if k != List && entries[k].name != "" {
			kinds = append(kinds, k)
		}
	}
	return kinds
}

// kindsByName maps the names of types that a column can be declared with, in lower case, to their
// kinds.
var kindsByName = sync.OnceValue(func() map[string]Kind {
	byName := map[string]Kind{}
	for _, k := range scalarKinds() {
		byName[strings.ToLower(entries[k].name)] = k
		for alias := range strings.SplitSeq(entries[k].aliases, ", ") {
			byName[alias] = k
		}
	}
	delete(byName, "") // the alias of kinds that have none
	return byName
})

func kindOfName(name string) (Kind, bool) {
	k, ok := kindsByName()[name]
	return k, ok
}

// TypeNames returns the names of types that a hint may suggest.
func TypeNames() []string {
	var names []string
	for name := range kindsByName() {
		if !strings.ContainsAny(name, " _0123456789") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
