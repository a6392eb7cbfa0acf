import Bytes
import TestSupport
import Testing

private struct Endpoint: Equatable, BinaryCodable {
    let host: String
    let port: UInt16

    static let layout = Layout(Self.init, \.host, \.port)
}

private enum Role: UInt8, BinaryCodable {
    case voter = 1
    case learner = 2
}

private struct Member: Equatable, BinaryCodable {
    let id: Int32
    let role: Role
    var rack: String?
    var endpoints: [Endpoint] = []

    static let layout = Layout(
        { Member(id: $0, role: $1) },
        fields: Field(\.id, as: .standard.nonNegative),
        Field(\.role)
    )
    .then(\.rack)
    .then(\.endpoints)
}

private enum Change: Equatable, BinaryCodable {
    case add(Endpoint)
    case rename(id: Int32, to: String)
    case resize(Int)
    case clear

    static let layout = Layout<Self>(cases: [
        Case(1, Self.add) { if case .add(let endpoint) = $0 { endpoint } else { nil } },
        Case(7, Self.rename) { if case .rename(let id, let name) = $0 { (id, name) } else { nil } },
        Case(3, Self.resize, as: .uint16) { if case .resize(let size) = $0 { size } else { nil } },
        Case(4, .clear),
    ])
}

/// Version 1 adds the owner.
private struct Lease: Equatable, BinaryCodable {
    let epoch: Int8
    var owner: UInt8 = 0

    private static let version0 = Layout({ Lease(epoch: $0) }, \.epoch)
    static let layout = Layout(cases: [
        Case(0, version0) { $0.owner == 0 },
        Case(1, version0.then(\.owner)) { $0.owner != 0 },
    ])
}

struct LayoutTests {
    private func expect<Value: Equatable>(
        _ layout: Layout<Value>,
        _ value: Value,
        is bytes: [UInt8],
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        #expect(layout.encode(value).array == bytes, sourceLocation: sourceLocation)
        #expect(try layout.decode(ByteSlice(bytes)) == value, sourceLocation: sourceLocation)
        #expect(layout.minimumSize <= bytes.count, sourceLocation: sourceLocation)
    }

    private func error<Value>(_ layout: Layout<Value>, _ bytes: [UInt8]) -> MalformedBytes? {
        do {
            _ = try layout.decode(ByteSlice(bytes))
            return nil
        } catch {
            return error
        }
    }

    @Test func aStructIsItsFieldsInOrder() throws {
        let member = Member(id: 5, role: .learner, endpoints: [Endpoint(host: "h", port: 258)])
        let bytes: [UInt8] = [0, 0, 0, 5, 2, 255, 255, 0, 0, 0, 1, 0, 1, 104, 1, 2]
        try expect(Member.layout, member, is: bytes)
        for count in 0..<bytes.count {
            #expect(error(Member.layout, Array(bytes[..<count])) != nil)
        }
        expectEqual(error(Member.layout, bytes + [0]), .trailingBytes(1))
        expectNil(error(Member.layout.ignoringTrailingBytes, bytes + [0]))
    }

    @Test func anEnumIsItsTagAndItsValues() throws {
        try expect(Change.layout, .add(Endpoint(host: "", port: 9)), is: [1, 0, 0, 0, 9])
        try expect(Change.layout, .rename(id: 2, to: "a"), is: [7, 0, 0, 0, 2, 0, 1, 97])
        try expect(Change.layout, .resize(3), is: [3, 0, 3])
        try expect(Change.layout, .clear, is: [4])
        expectEqual(error(Change.layout, [2]), .unsupportedVersion(2))
        expectEqual(error(Role.layout, [3]), .unsupportedVersion(3))
    }

    @Test func fieldsMayDependOnAVersion() throws {
        try expect(Lease.layout, Lease(epoch: 4), is: [0, 4])
        try expect(Lease.layout, Lease(epoch: 4, owner: 9), is: [1, 4, 9])
        try expect(Role.layout.version(3), .voter, is: [3, 1])
        expectEqual(error(Role.layout.version(3), [4, 1]), .unsupportedVersion(4))
    }

    @Test func theMinimumSizeFollowsFromTheFields() {
        expectEqual(Endpoint.layout.minimumSize, 4)
        expectEqual(Member.layout.minimumSize, 11)
        expectEqual(Change.layout.minimumSize, 1)
        expectEqual(Lease.layout.minimumSize, 2)
        expectEqual(Endpoint.layout.sized.minimumSize, 8)
    }

    @Test func aCountBeyondTheRemainingBytesIsRefused() {
        let endpoints = [Endpoint].layout
        expectEqual(error(endpoints, [0, 0, 0, 2] + [0, 0, 0, 0, 0, 0, 0]), .invalidLength(2))
        expectNil(error(endpoints, [0, 0, 0, 2] + [0, 0, 0, 0, 0, 0, 0, 0]))
        expectEqual(
            error(.counted(Role.layout), [0, 0, 0, 2, 1]),
            .truncated(needed: 1, available: 0)
        )
        expectEqual(error(endpoints, [255, 255, 255, 255]), .invalidLength(Int64(UInt32.max)))
        expectEqual(
            error(.list(Role.layout, count: .int32), [255, 255, 255, 255]),
            .invalidLength(-1)
        )
    }

    @Test func onlyTheDecoderValidates() {
        let bytes = Member(id: -2, role: .voter).encoded().array
        expectEqual(error(Member.layout, bytes), .invalidLength(-2))
        expectEqual(error(Bool.layout, [2]), .invalidLength(2))
        expectNil(error(.nonZero, [2]))
    }

    @Test func optionalValues() throws {
        try expect(Int16?.layout, nil, is: [0])
        try expect(Int16?.layout, 3, is: [1, 0, 3])
        try expect(String?.layout, nil, is: [255, 255])
        try expect(String?.layout, "", is: [0, 0])
        expectEqual(error(String.layout, [255, 255]), .unexpectedNull(field: "text"))
        try expect(Int8.layout.orMinusOne, nil, is: [255])
        try expect(Int8.layout.orMinusOne, -2, is: [254])
        try expectNil(Int8.layout.orNegative.decode(ByteSlice([254])))
        try expect(.trailing(Role.layout), nil, is: [])
        try expect(.trailing(Role.layout), .voter, is: [1])
    }

    @Test func collectionsAreSorted() throws {
        try expect(.set(sortedBy: \Role.rawValue), [.learner, .voter], is: [0, 0, 0, 2, 1, 2])
        try expect([UInt8: Bool].layout, [9: false, 3: true], is: [0, 0, 0, 2, 3, 1, 9, 0])
        try expectEqual([UInt8: Bool](decoding: ByteSlice([0, 0, 0, 2, 3, 1, 3, 0])), [3: true])
        let entries = Layout.repeated(.pair(UInt8.layout, Bool.layout))
        try expectEqual(entries.keyed().decode(ByteSlice([3, 1, 3, 0])), [3: false])
    }

    @Test func repeatedElementsEndWithTheBytesOrAtTheLimit() throws {
        try expect(.repeated(Role.layout), [.voter, .learner], is: [1, 2])
        expectEqual(error(.repeated(Role.layout, limit: 1), [1, 2]), .trailingBytes(1))
    }

    @Test func textsAndBytes() throws {
        try expect(.longText, "a", is: [0, 0, 0, 1, 97])
        try expect(.shortText, "a", is: [0, 1, 97])
        try expect(ByteSlice.layout, ByteSlice([7]), is: [0, 0, 0, 1, 7])
        try expect(.rest, ByteSlice([7, 8]), is: [7, 8])
        try expect(.bytes(count: 2), [7, 8], is: [7, 8])
        try expect(Role.layout.sized, .voter, is: [0, 0, 0, 1, 1])
        expectEqual(error(Role.layout.sized, [0, 0, 0, 2, 1, 1]), .trailingBytes(1))
        expectEqual(error(String.layout, [0, 1, 255]), .invalidUTF8)
        expectEqual(String(repeating: "a", count: 70_000).encoded().count, 2 + 65_534)
    }
}
