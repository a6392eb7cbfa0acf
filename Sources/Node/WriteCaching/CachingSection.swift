import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// A majority of a partition's voters may have lost records that they had not yet synced.
package struct CachedWriteLoss: Sendable, Equatable {
    /// When a leader recorded it.
    package let time: ClusterTime
    /// The offsets that the log skips; any record that is missing had one of them.
    package let offsets: Range<Offset>
}

extension CachedWriteLoss: BinaryCodable {
    /// The time, the first offset and the number of offsets.
    package static let layout = Layout.pair(Int64.layout, .pair(Int64.layout, .uint32))
        .require(
            { time, run in time >= 0 && (0..<1 << 62).contains(run.0) && run.1 <= Int32.max },
            else: { _, run in .invalidLength(run.0) }
        )
        .map(
            { time, run in
                let first = Offset(run.0)
                return Self(time: ClusterTime(time), offsets: first..<first + Int64(run.1))
            },
            encoding: { ($0.time.rawValue, ($0.offsets.lowerBound.rawValue, $0.offsets.count)) }
        )
}

package enum CachingCommand: FeatureCommand, Equatable, BinaryCodable {
    case turnOff
    case turnOn
    /// The first entry of a leader that may lack committed entries.
    case suspectLoss
    case recordLoss(CachedWriteLoss)

    package static var tag: UInt8 { 160 }

    package static let layout = Layout<Self>(cases: [
        Case(0, .turnOff),
        Case(1, .turnOn),
        Case(2, .suspectLoss),
        Case(3, Self.recordLoss) { if case .recordLoss(let loss) = $0 { loss } else { nil } },
    ])
}

/// Whether a partition's replicas may cache writes, and the losses from that; from feature level 4
/// on.
///
/// Layout: is on u8, suspects a loss u8, losses u32, and the last one as in a ``CachingCommand``.
package struct CachingSection: PartitionState, Equatable {
    package static var kind: StateKind { .records }
    package static var tag: UInt16 { 160 }
    package static var outlivesRecords: Bool { false }

    /// Whether caching is on; this is in the log, so that no replica caches an entry proposed after
    /// it was turned off.
    package private(set) var isOn = false
    /// Whether a leader has yet to record a loss.
    private(set) var suspectsLoss = false
    package private(set) var lossCount = 0
    /// The last recorded loss.
    package private(set) var loss: CachedWriteLoss?

    package init() {}

    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        isOn = try reader.read(UInt8.self) != 0
        suspectsLoss = try reader.read(UInt8.self) != 0
        lossCount = Int(try reader.readUInt32())
        if lossCount > 0 { loss = try CachedWriteLoss(from: &reader) }
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }

    package func encoded() -> ByteSlice? {
        guard self != Self() else { return nil }
        var out = ByteWriter(capacity: 32)
        out.write(UInt8(isOn ? 1 : 0))
        out.write(UInt8(suspectsLoss ? 1 : 0))
        out.write(UInt32(clamping: lossCount))
        loss?.write(to: &out)
        return out.finishContiguous()
    }

    package mutating func apply(_ command: CachingCommand, producers: inout ProducerTable) {
        switch command {
        case .turnOff: isOn = false
        case .turnOn: isOn = true
        case .suspectLoss: suspectsLoss = true
        case .recordLoss(let recorded):
            (suspectsLoss, loss) = (false, recorded)
            lossCount += 1
        }
    }

    /// A log that is restored from before a loss must not skip that loss's offsets later.
    package mutating func truncate(at end: Offset) {
        if let loss, loss.offsets.lowerBound > end { (self.loss, lossCount) = (nil, 0) }
    }

    package static func memory(in memory: StateMemory) -> MemoryShare? { nil }

    package func rules(under configuration: EffectiveTopicConfiguration) -> PartitionRules {
        var rules = PartitionRules()
        rules.cachesWrites = isOn && configuration.cachesWrites
        return rules
    }
}

extension PartitionLog {
    /// The committed state of write caching.
    package var writeCaching: CachingSection { features[CachingSection.self] }
}
