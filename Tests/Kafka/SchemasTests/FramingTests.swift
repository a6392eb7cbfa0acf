import Schemas
import TestSupport
import Testing

struct FramingTests {
    @Test func `a payload names its schema by a prefix`() throws {
        let framed = try unwrap(FramedPayload([0, 0, 1, 2, 3, 9]))
        expectEqual(framed.identifier, .id(0x010203))
        expectEqual(framed.payload, [9])
        expectEqual(SchemaIdentifier(prefixOf: SchemaIdentifier.id(-2).bytes), .id(-2))
        for bytes: [UInt8] in [[], [0, 0, 0, 1], [1, 0, 0, 0, 1], [2, 0, 0, 0, 1]] {
            expectNil(FramedPayload(bytes))
        }
    }

    @Test func `a header names the schema by its GUID and may hold message indexes`() throws {
        let guid = try unwrap(SchemaGUID("00010203-0405-0607-0809-0A0b0c0d0e0f"))
        expectEqual(guid.bytes, Array(0..<16))
        let framed = try unwrap(FramedPayload([7, 8], header: [1] + guid.bytes + [0]))
        expectEqual(framed.identifier, .guid(guid))
        expectEqual(framed.payload, [0, 7, 8])
        expectNil(SchemaGUID("000102030405060708090a0b0c0d0e0f"))
    }
}
