import Bytes
import TestSupport
import Testing

@testable import Operations

struct PayloadFormatTests {
    private func protobuf(_ bytes: [UInt8]) -> String? {
        try? PayloadFormat.protobuf.text(of: ByteSlice(bytes))
    }

    @Test func `a Protobuf message below the deepest level is shown as bytes`() {
        var bytes: [UInt8] = [8, 1]
        for _ in 0..<SchemalessProtobuf.maxDepth { bytes = [18, UInt8(bytes.count)] + bytes }
        let opening = String(repeating: #"{"2":"#, count: SchemalessProtobuf.maxDepth)
        let closing = String(repeating: "}", count: SchemalessProtobuf.maxDepth)
        expectEqual(protobuf(bytes), opening + #"{"hex":"0801"}"# + closing)
    }

    @Test func `a Protobuf message with too many fields is not decoded`() {
        let field: [UInt8] = [8, 1]
        let most = Array(repeatElement(field, count: SchemalessProtobuf.maxFields).joined())
        #expect(protobuf(most) != nil)
        expectNil(protobuf(most + field))
    }

    @Test func `a registry's id and message indexes are skipped`() {
        expectEqual(protobuf([0, 0, 0, 0, 7, 0, 8, 1]), #"{"1":1}"#)
        expectEqual(protobuf([0, 0, 0, 0, 7, 4, 2, 0, 8, 1]), #"{"1":1}"#)
        expectNil(protobuf([0, 0, 0, 0, 7, 254, 255, 255, 255, 15]))
    }
}
