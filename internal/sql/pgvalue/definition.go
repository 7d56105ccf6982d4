package pgvalue

import "kalamlog.dev/kalam/internal/sql/datum"

// The OIDs of the built-in types.
const (
	Bool          = 16
	Int2          = 21
	Int4          = 23
	Int8          = 20
	Float4        = 700
	Float8        = 701
	Numeric       = 1700
	Text          = 25
	Bytea         = 17
	Date          = 1082
	Time          = 1083
	TimeTZ        = 1266
	Timestamp     = 1114
	TimestampTZ   = 1184
	Interval      = 1186
	UUID          = 2950
	JSON          = 114
	JSONB         = 3802
	JSONPath      = 4072
	Citext        = 16378 // PostgreSQL has no fixed OID for it
	Varchar       = 1043
	BPChar        = 1042
	Name          = 19
	Char          = 18
	OID           = 26
	XID           = 28
	XID8          = 5069
	RegProc       = 24
	RegProcedure  = 2202
	RegClass      = 2205
	RegType       = 2206
	RegNamespace  = 4089
	RegRole       = 4096
	Int2Vector    = 22
	OIDVector     = 30
	TSVector      = 3614
	TSQuery       = 3615
	RegConfig     = 3734
	RegDictionary = 3769
	NodeTree      = 194
	ACLItem       = 1033
	Inet          = 869
	CIDR          = 650
	MACAddr       = 829
	Bit           = 1560
	VarBit        = 1562
	Int4Range     = 3904
	Int8Range     = 3926
	NumRange      = 3906
	DateRange     = 3912
	TSRange       = 3908
	TSTZRange     = 3910
	RefCursor     = 1790
	Record        = 2249
	Void          = 2278
	Unknown       = 705
)

// Definition describes a type as pg_type does.
type Definition struct {
	OID, Array uint32
	Name, SQL  string
	Category   byte
	Length     int16
	kind       datum.Kind
	Element    uint32
}

// Definitions lists the built-in types without their arrays. A column has the first type of its kind.
var Definitions = []Definition{
	{Bool, 1000, "bool", "boolean", 'B', 1, datum.Bool, 0},
	{Int2, 1005, "int2", "smallint", 'N', 2, datum.SmallInt, 0},
	{Int4, 1007, "int4", "integer", 'N', 4, datum.Integer, 0},
	{Int8, 1016, "int8", "bigint", 'N', 8, datum.BigInt, 0},
	{Float4, 1021, "float4", "real", 'N', 4, datum.Real, 0},
	{Float8, 1022, "float8", "double precision", 'N', 8, datum.Double, 0},
	{Numeric, 1231, "numeric", "numeric", 'N', -1, datum.Decimal, 0},
	{Text, 1009, "text", "text", 'S', -1, datum.Text, 0},
	{Bytea, 1001, "bytea", "bytea", 'U', -1, datum.Blob, 0},
	{Date, 1182, "date", "date", 'D', 4, datum.Date, 0},
	{Time, 1183, "time", "time without time zone", 'D', 8, datum.Time, 0},
	{Timestamp, 1115, "timestamp", "timestamp without time zone", 'D', 8, datum.Timestamp, 0},
	{TimestampTZ, 1185, "timestamptz", "timestamp with time zone", 'D', 8, datum.TimestampTZ, 0},
	{Interval, 1187, "interval", "interval", 'T', 16, datum.Interval, 0},
	{UUID, 2951, "uuid", "uuid", 'U', 16, datum.UUID, 0},
	{JSON, 199, "json", "json", 'U', -1, datum.JSON, 0},
	{JSONB, 3807, "jsonb", "jsonb", 'U', -1, datum.JSONB, 0},
	{Varchar, 1015, "varchar", "character varying", 'S', -1, datum.Text, 0},
	{BPChar, 1014, "bpchar", "character", 'S', -1, datum.Text, 0},
	{Name, 1003, "name", "name", 'S', 64, datum.Text, 0},
	{Char, 1002, "char", "\"char\"", 'Z', 1, datum.Text, 0},
	{OID, 1028, "oid", "oid", 'N', 4, datum.BigInt, 0},
	{XID, 1011, "xid", "xid", 'U', 4, datum.BigInt, 0},
	{XID8, 271, "xid8", "xid8", 'U', 8, datum.BigInt, 0},
	{RegProc, 1008, "regproc", "regproc", 'N', 4, datum.BigInt, 0},
	{RegProcedure, 2207, "regprocedure", "regprocedure", 'N', 4, datum.BigInt, 0},
	{RegClass, 2210, "regclass", "regclass", 'N', 4, datum.BigInt, 0},
	{RegType, 2211, "regtype", "regtype", 'N', 4, datum.BigInt, 0},
	{RegNamespace, 4090, "regnamespace", "regnamespace", 'N', 4, datum.BigInt, 0},
	{RegRole, 4097, "regrole", "regrole", 'N', 4, datum.BigInt, 0},
	{Int2Vector, 1006, "int2vector", "int2vector", 'A', -1, datum.List, Int2},
	{OIDVector, 1013, "oidvector", "oidvector", 'A', -1, datum.List, OID},
	{TSVector, 3643, "tsvector", "tsvector", 'U', -1, datum.Text, 0},
	{TSQuery, 3645, "tsquery", "tsquery", 'U', -1, datum.Text, 0},
	{RegConfig, 3735, "regconfig", "regconfig", 'U', 4, datum.Text, 0},
	{RegDictionary, 3770, "regdictionary", "regdictionary", 'U', 4, datum.Text, 0},
	{NodeTree, 0, "pg_node_tree", "pg_node_tree", 'Z', -1, datum.Text, 0},
	{ACLItem, 1034, "aclitem", "aclitem", 'U', 12, datum.Text, 0},
	{TimeTZ, 1270, "timetz", "time with time zone", 'D', 12, datum.Blob, 0},
	{Inet, 1041, "inet", "inet", 'I', -1, datum.Blob, 0},
	{CIDR, 651, "cidr", "cidr", 'I', -1, datum.Blob, 0},
	{MACAddr, 1040, "macaddr", "macaddr", 'U', 6, datum.Text, 0},
	{Bit, 1561, "bit", "bit", 'V', -1, datum.Text, 0},
	{VarBit, 1563, "varbit", "bit varying", 'V', -1, datum.Text, 0},
	{Int4Range, 3905, "int4range", "int4range", 'R', -1, datum.Blob, 0},
	{Int8Range, 3927, "int8range", "int8range", 'R', -1, datum.Blob, 0},
	{NumRange, 3907, "numrange", "numrange", 'R', -1, datum.Blob, 0},
	{DateRange, 3913, "daterange", "daterange", 'R', -1, datum.Blob, 0},
	{TSRange, 3909, "tsrange", "tsrange", 'R', -1, datum.Blob, 0},
	{TSTZRange, 3911, "tstzrange", "tstzrange", 'R', -1, datum.Blob, 0},
	{RefCursor, 2201, "refcursor", "refcursor", 'U', -1, datum.Text, 0},
	{Record, 2287, "record", "record", 'P', -1, datum.Text, 0},
	{Void, 0, "void", "void", 'P', 4, datum.Text, 0},
	{Unknown, 0, "unknown", "unknown", 'X', -2, datum.Text, 0},
	{JSONPath, 4073, "jsonpath", "jsonpath", 'U', -1, datum.Text, 0},
	{Citext, 16379, "citext", "citext", 'S', -1, datum.Text, 0},
}

var byOID, byName = func() (map[uint32]*Definition, map[string]uint32) {
	oids, names := map[uint32]*Definition{}, map[string]uint32{}
	for _, d := range Definitions {
		if oids[d.OID], names[d.Name] = &d, d.OID; d.Array != 0 {
			oids[d.Array], names["_"+d.Name] = &d, d.Array
		}
	}
	return oids, names
}()
