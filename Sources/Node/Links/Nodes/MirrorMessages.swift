import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire

// Layouts, in the fields of the metadata: a struct is its properties in their order, a partition its
// topic text and index i32, and an optional struct a flag and the struct.

/// Asks a node for a step on the partitions of a link that it leads.
package struct MirrorCall: Sendable, Equatable {
    /// The numbers are on the wire.
    enum Step: UInt8, Sendable {
        case status = 1
        /// Compares the last records with the source's.
        case compare = 2
        case promote = 3
        /// Makes a rejoining partition a mirror, if it ends at its promotion offset.
        case follow = 4
        /// Lets log starts follow the source's up to ``MirrorCall/starts``; from feature level 4.
        case moveStarts = 5
    }

    struct Start: Sendable, Equatable {
        let id: TopicPartition
        let offset: Int64
    }

    let step: Step
    let linkID: KafkaUUID
    /// Empty for a status of all topics.
    let topics: [KafkaUUID]
    /// On the wire only for its step.
    var starts: [Start] = []

    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 64)
        writer.write(step.rawValue)
        writer.write(linkID)
        writer.write(list: topics) { $0.write($1) }
        if step == .moveStarts {
            writer.write(list: starts) {
                $0.write($1.id)
                $0.write($1.offset)
            }
        }
        return writer.finishContiguous()
    }
}

extension MirrorCall {
    package init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        let raw: UInt8 = try reader.read()
        guard let step = Step(rawValue: raw) else { throw .unsupportedVersion(Int16(raw)) }
        self.step = step
        linkID = try reader.readUUID()
        topics = try reader.readList(elementBytes: 16) { (reader) throws(MalformedBytes) in
            try reader.readUUID()
        }
        guard step == .moveStarts else { return }
        starts = try reader.readList(elementBytes: 14) { (reader) throws(MalformedBytes) in
            Start(id: try reader.readTopicPartition(), offset: try reader.read())
        }
    }
}

/// A mirrored partition as its leader sees it.
struct MirrorReport: Sendable, Equatable {
    /// What became of the call's step.
    enum Outcome: Sendable, Equatable {
        case done
        /// To be tried again.
        case pending(String)
        /// The partition is not what the source has.
        case differs(String)
    }

    let id: TopicPartition
    var start: Int64 = 0
    /// The log's end, or once promoted, where mirroring ended.
    var mirroredEnd: Int64 = 0
    /// As last seen; -1 if it is not known.
    var sourceEnd: Int64 = -1
    /// `nil` unless the source's end is current.
    ///
    /// Less than the difference while the copy has yet to begin at the source's log start.
    var lag: Int64?
    var bytesPerSecond: Int64 = 0
    var offsetsPerSecond: Int64 = 0
    var openTransactions: Int32 = 0
    var highestProducerID: Int64 = -1
    /// By the promotion; the list may be cut.
    var aborted: [PromotionResult.AbortedTransaction] = []
    var abortedCount: Int32 = 0
    var outcome = Outcome.done
    /// In milliseconds since 1970; `nil` if this leader has had none.
    var lastContact: Int64?
    /// -1 if it is not known.
    var sourceStart: Int64 = -1
    /// The latest offsets that the source deleted before they were copied.
    var gap: Range<Int64>?
    /// No planned promotion passes until a comparison with the source's records has ended.
    var isBeingVerified = false

    /// The part of the gap that the source has again, after an undo there.
    var missing: Range<Int64>? {
        guard let gap, (0..<gap.upperBound).contains(sourceStart) else { return nil }
        return max(gap.lowerBound, sourceStart)..<gap.upperBound
    }

    /// The fields from ``lastContact`` on.
    fileprivate func writeAdditions(to writer: inout ByteWriter) {
        for number in [lastContact ?? -1, sourceStart, gap?.lowerBound ?? 0, gap?.upperBound ?? 0] {
            writer.write(number)
        }
        writer.write(flag: isBeingVerified)
    }

    fileprivate mutating func readAdditions(_ reader: inout ByteReader) throws(MalformedBytes) {
        lastContact = try reader.readOptionalNumber()
        sourceStart = try reader.read()
        let (first, end): (Int64, Int64) = (try reader.read(), try reader.read())
        gap = 0 <= first && first < end ? first..<end : nil
        isBeingVerified = try reader.readFlag()
    }

    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(id)
        for number in [start, mirroredEnd, sourceEnd, lag ?? -1, bytesPerSecond, offsetsPerSecond] {
            writer.write(number)
        }
        writer.write(openTransactions)
        writer.write(highestProducerID)
        writer.write(list: aborted) {
            $0.write($1.producerID)
            $0.write($1.firstOffset)
        }
        writer.write(abortedCount)
        let (kind, text): (UInt8, String) =
            switch outcome {
            case .done: (1, "")
            case .pending(let reason): (2, reason)
            case .differs(let reason): (3, reason)
            }
        writer.write(kind)
        writer.write(text: text)
    }

    fileprivate static func read(_ reader: inout ByteReader) throws(MalformedBytes) -> Self {
        let id = try reader.readTopicPartition()
        var report = MirrorReport(
            id: id,
            start: try reader.read(),
            mirroredEnd: max(0, try reader.read()),
            sourceEnd: try reader.read(),
            lag: try reader.readOptionalNumber(),
            bytesPerSecond: try reader.read(),
            offsetsPerSecond: try reader.read(),
            openTransactions: try reader.read(),
            highestProducerID: try reader.read(),
            aborted: try reader.readList(elementBytes: 16) { (reader) throws(MalformedBytes) in
                .init(
                    partition: id.partition,
                    producerID: try reader.read(),
                    firstOffset: try reader.read()
                )
            },
            abortedCount: try reader.read()
        )
        switch (try reader.read(UInt8.self), try reader.readText()) {
        case (1, _): report.outcome = .done
        case (2, let reason): report.outcome = .pending(reason)
        case (3, let reason): report.outcome = .differs(reason)
        case (let other, _): throw .unsupportedVersion(Int16(other))
        }
        return report
    }
}

/// A node's response to a ``MirrorCall``.
package struct NodeMirrorReport: Sendable, Equatable {
    var partitions: [MirrorReport] = []
    var issues: [String] = []
    /// Of the metadata leader: see ``LinkIssues/Entry/followedAt``; -1 on the wire for none.
    var followedAt: Int64?

    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 256)
        writer.write(list: partitions) { $1.write(to: &$0) }
        writer.write(list: issues) { $0.write(text: $1) }
        writer.write(followedAt ?? -1)
        // Release 0.3.0 neither writes these nor reads this far.
        for report in partitions { report.writeAdditions(to: &writer) }
        return writer.finishContiguous()
    }
}

extension NodeMirrorReport {
    package init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        partitions = try reader.readList(elementBytes: 77, MirrorReport.read)
        issues = try reader.readTexts()
        followedAt = try reader.readOptionalNumber()
        guard reader.remaining > 0 else { return }
        for index in partitions.indices { try partitions[index].readAdditions(&reader) }
    }
}

extension ByteWriter {
    mutating func write(_ id: TopicPartition) {
        write(text: id.topic)
        write(id.partition)
    }
}

extension ByteReader {
    mutating func readTopicPartition() throws(MalformedBytes) -> TopicPartition {
        TopicPartition(topic: try readText(), partition: try read())
    }
}
