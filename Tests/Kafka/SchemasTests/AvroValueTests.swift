import Schemas
import TestSupport
import Testing

private let money = #"{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}"#
private let bigDecimal = #"{"type":"bytes","logicalType":"big-decimal"}"#

private let connect = #""connect.name":"org.apache.kafka.connect.data.Decimal""#

private func fixed(_ size: Int, _ logical: String, _ more: String = "") -> String {
    #"{"type":"fixed","name":"F","size":\#(size),"logicalType":"\#(logical)"\#(more)}"#
}

struct AvroValueTests {
    @Test(arguments: [
        (money, #""12.50""#), (money, #""5""#), (money, #""1,50""#), (money, #""$5""#),
        (money, #""\u00a35\n""#), (money, #""N/A""#), (money, #""""#), (money, #"{"hex":"1"}"#),
        (money, "1.234"), (money, "100000000"), (money, "1e-999"), (bigDecimal, #""12.50""#),
        (#"["null",\#(money)]"#, #""7.5""#), (#"["null",\#(money)]"#, #"{"bytes":"7.5"}"#),
        (fixed(4, "decimal", #","precision":9"#), #""1250""#),
        (fixed(4, "decimal", #","precision":9"#), #"{"hex":"01"}"#),
        (#"{"type":"bytes","logicalType":"decimal"}"#, #""12.50""#),
        (fixed(12, "duration"), #""P1Y2M3DT4H5M""#),
        (#""float""#, "1.6777217e7"), (#""double""#, "9007199254740993e0"),
        (#"[\#(money),"float"]"#, "123456789.78"),
        (#"["double",\#(money)]"#, "0.12345678901234567891"),
        (#""float""#, "16777217"), (#""float""#, "16777217.0"), (#""float""#, "1e39"),
        (#""float""#, "1e-50"), (#""double""#, "9007199254740993"), (#""double""#, "1e-400"),
        (#""double""#, "1e400"), (#"{"type":"int","logicalType":"date"}"#, #""2030-01-31""#),
        (#""int""#, #"1,"f":2"#),
    ])
    func `a value that would change is refused with its field`(type: String, json: String) throws {
        let schema = try avro(avroRecord(#"{"name":"f","type":\#(type)}"#))
        let error = refusal { try schema.encode(#"{"f":\#(json)}"#) }
        expectEqual(error?.kind, .invalidData)
        expectEqual(error?.place, "/f")
    }

    @Test(arguments: [
        (money, "12.5", "12.50"), (money, #""\u0004\u00e2""#, "12.50"),
        (money, #""\u00ff""#, "-0.01"), (money, #"{"hex":"3132"}"#, "125.94"),
        (money, #"{"hex":"31322E3530"}"#, #"{"hex":"31322e3530"}"#),
        (#"[\#(money),"float"]"#, "0.125", #"{"float":0.125}"#),
        (#""float""#, "6.02214076e23", "6.0221406e+23"),
        (
            fixed(20, "decimal", #","precision":45"#), "-1e38",
            "-1" + String(repeating: "0", count: 38)
        ),
        (
            fixed(16, "uuid"), #""30313233-3435-3637-3839-616263646566""#,
            #""0123456789abcdef""#
        ),
        (#""float""#, "0.10000000149011612", "0.1"), (#""float""#, "3.14159265359", "3.1415927"),
        (#"["float","double"]"#, "0.1", #"{"double":0.1}"#),
        (#"["float","double"]"#, "0.5", #"{"float":0.5}"#),
        (#"["double","long"]"#, "9007199254740993", #"{"long":9007199254740993}"#),
        (#"["double","string"]"#, #""NaN""#, #"{"string":"NaN"}"#),
        (#"["null","float"]"#, "0.1", #"{"float":0.1}"#),
    ])
    func `a value is stored as what it says`(type: String, json: String, printed: String) throws {
        let schema = try avro(type)
        let payload = try schema.encode(json)
        try expectEqual(schema.decode(payload[...]).json, printed)
        try expectEqual(schema.encode(printed), payload)
    }

    @Test func `a big-decimal is its integer's bytes and its scale`() throws {
        try expectEqual(avro(bigDecimal).encode("1.50"), [8, 4, 0, 150, 4])
        try expectEqual(avro(bigDecimal).encode("1.2e4"), [6, 2, 12, 5])
    }

    /// What follows `"type":` in a field.
    @Test(arguments: [
        #"{"type":"bytes",\#(connect)}"#, #"{"type":"fixed","name":"F","size":5,\#(connect)}"#,
        #""bytes",\#(connect)"#, #""bytes","logicalType":"decimal""#,
        #"["null","bytes"],"logicalType":"decimal""#, fixed(5, "big-decimal"),
        #"{"type":"fixed","name":"F","size":5},"logicalType":"decimal""#,
    ])
    func `a typed number is refused for every spelling of a decimal`(type: String) throws {
        let schema = try avro(
            avroRecord(#"{"name":"f","type":\#(type)},{"name":"g","type":"bytes"}"#)
        )
        func record(_ value: String) -> String { #"{"f":\#(value),"g":"12.50"}"# }
        for typed in ["12.50", "-1e10", "+1,25", "5 EUR"] {
            expectEqual(refusal { try schema.encode(record("\"\(typed)\"")) }?.place, "/f")
        }
        for value in [#"{"hex":"31322e3530"}"#, #""0Abcd""#] {
            let payload = try schema.encode(record(value))
            let printed = try schema.decode(payload[...]).json
            expectTrue(try printed.contains(value) && schema.encode(printed) == payload)
        }
    }

    @Test(arguments: [
        (fixed(16, "uuid"), #""0123456789abcdef""#), (fixed(12, "duration"), #""abcdefghijkl""#),
        (bigDecimal, #""\nabcde\n""#),
        (fixed(20, "decimal", #","precision":47"#), #""!bcdefghijklmnopqrst""#),
    ])
    func `bytes that release 0.3.0 printed as a string stay one`(type: String, json: String) throws
    {
        let schema = try avro(type)
        try expectEqual(schema.decode(schema.encode(json)[...]).json, json)
    }

    @Test func `a decimal's default that looks like a number is not filled in`() throws {
        func schema(_ value: String) throws -> Schema {
            try avro(avroRecord(#"{"name":"f","type":\#(money),"default":\#(value)}"#))
        }
        try expectEqual(schema(#""\u0000""#).encode("{}"), [2, 0])
        expectEqual(refusal { try schema(#""0.00""#).encode("{}") }?.place, "/f")
    }
}
