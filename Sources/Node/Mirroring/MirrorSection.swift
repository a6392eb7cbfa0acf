import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// A partition's last committed ``MirrorCheckpoint``; from feature level 3 on.
package struct MirrorSection: PartitionState {
    package static var kind: StateKind { .link }
    package static var tag: UInt16 { 120 }
    package static var outlivesRecords: Bool { false }

    fileprivate var checkpoint: MirrorCheckpoint?

    package init() {}

    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        checkpoint = try MirrorCheckpoint(decoding: bytes)
    }

    package func encoded() -> ByteSlice? { checkpoint?.encoded() }

    package mutating func apply(_ command: MirrorCheckpoint, producers: inout ProducerTable) {
        checkpoint = command
        if command.isPromoted { producers.expire(before: .max) }
    }

    package mutating func truncate(at end: Offset) {}

    package static func memory(in memory: StateMemory) -> MemoryShare? { nil }

    package func rules(under configuration: EffectiveTopicConfiguration) -> PartitionRules {
        var rules = PartitionRules()
        rules.appendRefusal = AppendError(ofMirror: configuration.mirror?.state, log: checkpoint)
        rules.checksSequences = checkpoint?.isPromoted != false
        rules.endOfForeignEpoch = checkpoint?.end(ofSourceEpoch:)
        return rules
    }
}

extension MirrorCheckpoint: FeatureCommand {
    package static var tag: UInt8 { 120 }
}

extension PartitionLog {
    /// As committed; `nil` if no link has ever written here.
    package var mirror: MirrorCheckpoint? { features[MirrorSection.self].checkpoint }
}

extension AppendError {
    /// Creates the error for a write to a partition that only its link may change; `nil` if others
    /// may write.
    ///
    /// Either the metadata or the log suffices, since a node's metadata may be older than the
    /// partition's log, or newer.
    fileprivate init?(ofMirror topic: MirrorConfiguration.State?, log: MirrorCheckpoint?) {
        guard topic ?? .promoted != .promoted || log?.isPromoted == false else { return nil }
        if topic == .mirroring || topic == .stopped {
            self.init(
                .policyViolation,
                "the topic is a read-only mirror; write to its source, or promote it with"
                    + " `chronik link promote`"
            )
        } else {
            // Every client retries this error, and takes it to mean that nothing was written.
            self.init(.notEnoughReplicas, "the mirrored topic is being promoted; try again")
        }
    }
}
