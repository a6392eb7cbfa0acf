import Bytes
import ClusterMetadata
import Coordinators
import LogStorage
import NodeCore
import Partitions

/// A majority of a partition's voters stopped while they had acknowledged records only in memory.
package struct CachedWriteLoss: Sendable, Equatable {
    /// When a leader recorded it, in milliseconds since 1970.
    package let time: Int64
    /// The offsets that the log skips; any record that is missing had one of them.
    package let offsets: Range<Int64>

    fileprivate func write(to out: inout ByteWriter) {
        out.write(time)
        out.write(offsets.lowerBound)
        out.write(UInt32(offsets.count))
    }
}

extension CachedWriteLoss {
    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        time = try reader.read()
        let (first, count): (Int64, UInt32) = (try reader.read(), try reader.read())
        guard time >= 0, (0..<1 << 62).contains(first), count <= Int32.max else {
            throw .invalidLength(first)
        }
        offsets = first..<first + Int64(count)
    }
}

/// Layout: kind u8; for a loss its time i64, first offset i64 and number of offsets u32.
package enum CachingCommand: FeatureCommand, Equatable {
    case turnOff
    case turnOn
    /// The first entry of a leader that may lack committed entries.
    case suspectLoss
    case recordLoss(CachedWriteLoss)

    package static var tag: UInt8 { 160 }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 0: self = .turnOff
        case 1: self = .turnOn
        case 2: self = .suspectLoss
        case 3: self = .recordLoss(try CachedWriteLoss(from: &reader))
        case let kind: throw .unsupportedVersion(Int16(kind))
        }
    }

    package func write(to out: inout ByteWriter) {
        switch self {
        case .turnOff: out.write(UInt8(0))
        case .turnOn: out.write(UInt8(1))
        case .suspectLoss: out.write(UInt8(2))
        case .recordLoss(let loss):
            out.write(UInt8(3))
            loss.write(to: &out)
        }
    }
}

/// Whether a partition's replicas may cache writes, and what that has cost; from feature level 4 on.
///
/// Layout: is on u8, suspects a loss u8, losses u32, and the last one as in a ``CachingCommand``.
package struct CachingSection: PartitionState, Equatable {
    package static var kind: StateKind { .records }
    package static var tag: UInt16 { 160 }
    package static var outlivesRecords: Bool { false }

    /// It is in the log, so that no replica caches an entry that was proposed after it was turned off.
    package private(set) var isOn = false
    /// A leader has yet to record a loss.
    private(set) var suspectsLoss = false
    package private(set) var lossCount = 0
    /// The last one.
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
    package mutating func truncate(at end: Int64) {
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
    /// As committed.
    package var writeCaching: CachingSection { features[CachingSection.self] }
}
