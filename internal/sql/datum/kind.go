package datum

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/numeric"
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

// Kinds that only intermediate results have. They are never stored: the root of a compiled expression
// turns TinyInt into SmallInt and HugeInt into Decimal.
const (
	TinyInt Kind = 200 + iota // 8-bit integer: the result of sign()
	HugeInt                   // 128-bit integer: an integer literal beyond BIGINT
)

// Kinds that appear in the overloads of DuckDB's functions, but that no value has here.
const (
	UTinyInt Kind = 210 + iota
	USmallInt
	UInteger
	UBigInt
	UHugeInt
	BigNum
	TimeTZ
	AnyList
	Struct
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
		becomes: []Kind{Integer, BigInt, HugeInt, Real, Double, Decimal, BigNum}, rank: 14,
	},
	Integer: {
		name: "INTEGER", aliases: "int, int4, int32, signed", physical: PhysicalInt32, low: math.MinInt32, high: math.MaxInt32, digits: 10,
		becomes: []Kind{BigInt, HugeInt, Real, Double, Decimal, BigNum}, cost: 102, rank: 16,
	},
	BigInt: {
		name: "BIGINT", aliases: "int8, int64, long", physical: PhysicalInt64, low: math.MinInt64, high: math.MaxInt64, digits: 19,
		becomes: []Kind{HugeInt, Real, Double, Decimal, BigNum}, cost: 101, rank: 18,
	},
	Real: {name: "REAL", aliases: "float4", physical: PhysicalFloat32, becomes: []Kind{Double, BigNum}, rank: 22},
	Double: {
		name: "DOUBLE", aliases: "double precision, float8, float", physical: PhysicalFloat64,
		becomes: []Kind{BigNum}, cost: 104, rank: 23,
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
		name: "DATE", physical: PhysicalInt32, low: -calendar.InfinityDate, high: calendar.InfinityDate,
		hint: "write it as YYYY-MM-DD", becomes: []Kind{Timestamp, TimestampTZ}, rank: 52,
	},
	Time: {
		name: "TIME", aliases: "time without time zone", physical: PhysicalInt64, low: 0, high: calendar.MicrosPerDay,
		hint: "write it as HH:MM:SS[.ffffff]", rank: 50,
	},
	Timestamp: {
		name: "TIMESTAMP", aliases: "datetime, timestamp without time zone, timestamp_us", physical: PhysicalInt64,
		low: -calendar.InfinityTimestamp, high: calendar.InfinityTimestamp,
		hint: "write it as YYYY-MM-DD HH:MM:SS[.ffffff]", becomes: []Kind{TimestampTZ}, cost: 120, rank: 55,
	},
	TimestampTZ: {
		name: "TIMESTAMPTZ", aliases: "timestamp with time zone", physical: PhysicalInt64, low: -calendar.InfinityTimestamp, high: calendar.InfinityTimestamp,
		hint: "write it as YYYY-MM-DD HH:MM:SS[.ffffff] with Z or an offset such as +02:00", cost: 123, rank: 55,
	},
	UUID: {name: "UUID", aliases: "guid", physical: PhysicalUUID, rank: 102},
	JSON: {name: "JSON", physical: PhysicalBytes, cost: 149, rank: 77},
	List: {name: "LIST", physical: PhysicalList, cost: 160, rank: 126},

	Interval: {name: "INTERVAL", physical: PhysicalBytes, hint: "write it as 1 day 2 hours", rank: 58},
	JSONB:    {name: "JSONB", physical: PhysicalBytes, becomes: []Kind{Text, JSON}, rank: 101},

	TinyInt: {
		name: "TINYINT", physical: PhysicalInt16, low: math.MinInt8, high: math.MaxInt8, digits: 3,
		becomes: []Kind{SmallInt, Integer, BigInt, HugeInt, Real, Double, Decimal, BigNum}, rank: 12,
	},
	HugeInt: {
		name: "HUGEINT", physical: physicalInt128, low: math.MinInt64, high: math.MaxInt64, digits: numeric.MaxPrecision,
		becomes: []Kind{Real, Double, Decimal, BigNum}, cost: 103, rank: 20,
	},
	UTinyInt:  {high: math.MaxUint8},
	USmallInt: {high: math.MaxUint16},
	UInteger:  {high: math.MaxUint32},
	BigNum:    {cost: 106},
	AnyList:   {cost: 160},
	Struct:    {cost: 160},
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
	return k == SmallInt || k == Integer || k == BigInt || k == TinyInt || k == HugeInt
}

// Digits returns the number of decimal digits that hold every value of an integer kind, and 0 for
// other kinds.
func (k Kind) Digits() int {
	if !k.IsInteger() {
		return 0
	}
	return int(entries[k].digits)
}

// ScalarKinds returns the kinds that a column can be declared with by name, in their order.
func ScalarKinds() []Kind {
	var kinds []Kind
	for k := Bool; k < TinyInt; k++ {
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
	for _, k := range ScalarKinds() {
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

// IsFloat reports whether k is Real or Double.
func (k Kind) IsFloat() bool { return k == Real || k == Double }

// IsNumeric reports whether k is an integer, floating-point or decimal kind.
func (k Kind) IsNumeric() bool { return k.IsInteger() || k.IsFloat() || k == Decimal }

// IsTimestamp reports whether k is Timestamp or TimestampTZ.
func (k Kind) IsTimestamp() bool { return k == Timestamp || k == TimestampTZ }

// Implicit describes how DuckDB's implicit casts treat a kind; see columnType.
func (k Kind) Implicit() (cost, rank int, becomes []Kind) {
	return entries[k].cost, entries[k].rank, entries[k].becomes
}

// IntRange returns the least and the greatest value of a kind that is stored as an integer.
func IntRange(k Kind) (low, high int64) { return entries[k].low, entries[k].high }

// isKnown is false for the numbers that later column types will get.
func (k Kind) isKnown() bool { return k == Null || k >= TinyInt || entries[k].name != "" }

// IsJSON reports whether k is JSON or JSONB.
func (k Kind) IsJSON() bool { return k == JSON || k == JSONB }

// HasSortKey reports whether the values of k are ordered by SortKey instead of their text.
func (k Kind) HasSortKey() bool { return k == JSONB || k == Interval }
