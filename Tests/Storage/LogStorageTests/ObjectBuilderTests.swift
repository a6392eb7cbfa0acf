import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// The layout of an object: extents, each an index and its blocks.
struct ObjectBuilderTests {
    private static let name = ObjectName(incarnation: 1, writer: 2, sequence: 3)

    private static func batches(_ random: inout SeededGenerator) -> [RecordBatch] {
        var next = Offset(Int64(random.below(1_000)))
        return (0...random.below(12)).map { _ in
            var batch = LogFixture.batch(
                records: 1 + random.below(3),
                valueBytes: random.below(200),
                timestamp: Int64(random.below(10_000))
            )
            batch.assign(baseOffset: next, leaderEpoch: LeaderEpoch(1))
            if random.chance(1, in: 6) {
                batch = .gap(next..<next + 1 + Int64(random.below(50)), leaderEpoch: LeaderEpoch(1))
            }
            next = batch.nextOffset
            return batch
        }
    }

    /// `nil` if a checksum refuses any of it.
    private static func read(_ extent: RemoteExtent, in object: ByteSlice) throws -> [RecordBatch]?
    {
        let content = try unwrap(extent.content)
        guard let index = ExtentIndex(object[content.indexRange], of: content) else { return nil }
        var found: [RecordBatch] = []
        for block in index.blocks {
            var rest = object[block.range]
            guard block.isIntact(rest) else { return nil }
            let first = found.count
            while !rest.isEmpty {
                found.append(try RecordBatch.framed(rest))
                rest = rest.dropFirst(found[found.count - 1].bytes.count)
            }
            expectEqual(block.offsets, found[first].baseOffset..<found[found.count - 1].nextOffset)
            expectEqual(block.maxTimestamp, found[first...].map(\.maxTimestamp).max())
            expectEqual(index.blocks(from: block.offsets.lowerBound).first, block)
            expectEqual(index.blocks(from: block.offsets.upperBound - 1).first, block)
        }
        #expect(index.blocks(from: extent.offsets.upperBound).isEmpty)
        return found
    }

    @Test(arguments: 0..<sized(10, full: 30) as Range<UInt64>)
    func `each extent reads back, and no changed bit does`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var builder = ObjectBuilder(name: Self.name, blockBytes: 1 + random.below(1_500))
        let parts = (0...random.below(4)).map { _ in Self.batches(&random) }
        let extents = parts.map { builder.add($0, uploaded: 9) }
        let body = builder.finish()
        expectEqual(body.bytes.count, builder.byteCount)
        expectEqual(body.checksum, body.bytes.withUnsafeBytes { CRC32C.checksum($0) })
        for (batches, extent) in zip(parts, extents) {
            try expectEqual(Self.read(extent, in: body.bytes), batches)
            expectEqual(extent.offsets.upperBound, batches.last?.nextOffset)
            expectEqual(extent.maxTimestamp, batches.map(\.maxTimestamp).max())
            expectEqual(extent.byteCount, batches.reduce(0) { $0 + $1.bytes.count })
        }
        for _ in 0..<20 {
            var changed = body.bytes.array
            changed[random.below(changed.count)] ^= 1 << random.below(8)
            let refused = try extents.count { try Self.read($0, in: ByteSlice(changed)) == nil }
            expectEqual(refused, 1)
        }
    }

    // AutoMQ #3339
    @Test func `an extent spans more offsets than 32 bits count`() throws {
        let step = RecordBatch.longestGap
        var batches = (0..<3).map { (number: Int64) in
            RecordBatch.gap(
                Offset(number * step)..<Offset(number * step + step),
                leaderEpoch: LeaderEpoch(1)
            )
        }
        batches.append(LogFixture.batch())
        batches[3].assign(baseOffset: Offset(3 * step), leaderEpoch: LeaderEpoch(1))
        for blockBytes in [1, 1 << 20] {
            var builder = ObjectBuilder(name: Self.name, blockBytes: blockBytes)
            let built = [builder.add(batches, uploaded: 9)]
            var out = ByteWriter(capacity: 128)
            built.write(to: &out)
            var reader = ByteReader(out.finishContiguous())
            let extent = try unwrap([RemoteExtent](from: &reader).first)
            expectEqual(extent.offsets, .zero..<Offset(3 * step + 1))
            try expectEqual(Self.read(extent, in: builder.finish().bytes), batches)
        }
    }
}
