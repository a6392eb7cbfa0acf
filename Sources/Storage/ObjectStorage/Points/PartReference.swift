import Bytes
import LogStorage
import Platform

/// A root's reference to one of its objects under `data/`, with the checksums that verify it.
package struct PartReference: Sendable, Equatable {
    package let name: ObjectName
    package let byteCount: Int
    private let checksum: UInt32
    /// A part begins with its ``ObjectUsage``, which is all that collection reads.
    private let headBytes: Int
    private let headChecksum: UInt32
}

extension PartReference {
    init(_ name: ObjectName, _ body: ObjectBody, headBytes: Int) {
        self.name = name
        byteCount = body.bytes.count
        checksum = body.checksum
        self.headBytes = headBytes
        headChecksum = ObjectBody(body.bytes.prefix(headBytes)).checksum
    }

    /// The object's bytes, checked.
    package func download(
        from source: any ObjectSource
    ) async throws(ObjectStoreError) -> ByteSlice {
        try await get(.whole(limit: byteCount), checksum: checksum, from: source)
    }

    /// Downloads and decodes a part, on `worker` if there is one.
    package func read(
        from source: any ObjectSource,
        on worker: Worker? = nil
    ) async throws(ObjectStoreError) -> RecoveryPart {
        let bytes = try await download(from: source)
        let decode: @Sendable () -> Result<RecoveryPart, MalformedBytes> = {
            Result { () throws(MalformedBytes) in try RecoveryPart(decoding: bytes) }
        }
        let result = if let worker { await worker.run(decode) } else { decode() }
        return try result.mapError { source.error(malformed: $0, name.key) }.get()
    }

    package func readUsage(
        from source: any ObjectSource
    ) async throws(ObjectStoreError) -> ObjectUsage {
        guard headBytes > 0 else { return ObjectUsage() }
        var reader = ByteReader(
            try await get(.range(0..<headBytes), checksum: headChecksum, from: source)
        )
        do {
            return try ObjectUsage(from: &reader)
        } catch {
            throw source.error(malformed: error, name.key)
        }
    }

    private func get(
        _ part: ObjectPart,
        checksum: UInt32,
        from source: any ObjectSource
    ) async throws(ObjectStoreError) -> ByteSlice {
        let bytes = try await source.get(name.key, part)
        guard ObjectBody(bytes).checksum == checksum else {
            throw source.error(.damaged, name.key, "a part of a recovery point fails its checksum")
        }
        return bytes
    }
}

extension PartReference: BinaryCodable {
    package static let layout = Layout(
        Self.init(name:byteCount:checksum:headBytes:headChecksum:),
        fields: Field(\.name),
        Field(\.byteCount, as: .uint32),
        Field(\.checksum),
        Field(\.headBytes, as: .uint32),
        Field(\.headChecksum)
    ).require(
        { $0.byteCount <= RecoveryPart.maxBytes && $0.headBytes <= $0.byteCount },
        else: { .invalidLength(Int64($0.byteCount)) }
    )
}
