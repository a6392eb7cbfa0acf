import Bytes
import Cryptography
import NodeCore
import Raft

/// A leader's call to a follower: where its appends of one window are, and their key.
struct ObjectNotice: Sendable {
    /// An append whose entries are a range of the object.
    struct Piece: Sendable {
        let group: UInt64
        let term: UInt64
        let previousIndex: UInt64
        let previousTerm: UInt64
        let commit: UInt64
        let offset: UInt32
        let length: UInt32

        var range: Range<Int> { Int(offset)..<Int(offset) + Int(length) }
    }

    enum Response: Sendable, Equatable {
        case delivered
        case skipped
        case failed(reason: String)
    }

    static let prefix = "replication/"
    static let call = NodeCall(.replicationObject, request: layout, response: Response.layout)

    /// A random number per process; with the window, it names the object.
    let writer: UInt64
    let window: UInt64
    /// The window that must be delivered first, if the leader still waits for it.
    var previousWindow: UInt64?
    /// Encrypts only this object, and is never stored.
    let cipherKey: [UInt8]
    /// In the order in which they are delivered.
    let pieces: [Piece]

    static func objectKey(writer: UInt64, window: UInt64) -> String {
        "\(prefix)\(String(writer, radix: 16))-\(window)"
    }

    /// Whether a key is one that ``objectKey(writer:window:)`` returns.
    static func isObjectKey(_ key: String) -> Bool {
        let parts = key.dropFirst(prefix.count).split(separator: "-")
        guard parts.count == 2, let writer = UInt64(parts[0], radix: 16),
            let window = UInt64(parts[1])
        else { return false }
        return key == objectKey(writer: writer, window: window)
    }

    var objectKey: String { Self.objectKey(writer: writer, window: window) }
}

extension ObjectNotice: BinaryCodable {
    static let layout = Layout(
        Self.init,
        fields: Field(\.writer),
        Field(\.window),
        Field(\.previousWindow),
        Field(\.cipherKey, as: .bytes(count: GCMCipher.keyBytes)),
        Field(\.pieces)
    )
}

extension ObjectNotice.Piece: BinaryCodable {
    /// Notices are most of the bytes that still cross racks, so their numbers are short.
    private static let number = Layout<UInt64>(minimumSize: 1) { value, writer in
        writer.writeUnsignedVarlong(value)
    } read: { (reader) throws(MalformedBytes) in
        try reader.readUnsignedVarlong()
    }

    static let layout = Layout(
        Self.init,
        fields: Field(\.group, as: number),
        Field(\.term, as: number),
        Field(\.previousIndex, as: number),
        Field(\.previousTerm, as: number),
        Field(\.commit, as: number),
        Field(\.offset),
        Field(\.length)
    )
}

extension ObjectNotice.Response: BinaryCodable {
    static let layout = Layout<Self>(cases: [
        Case(1, .delivered),
        Case(2, .skipped),
        Case(3, Self.failed, as: Layout<String>.longText) {
            if case .failed(let reason) = $0 { reason } else { nil }
        },
    ])
}
