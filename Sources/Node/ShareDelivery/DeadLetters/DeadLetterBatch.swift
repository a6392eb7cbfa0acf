import KafkaProtocol
import Platform

/// One append to a dead-letter topic, and its effects once it is committed.
struct DeadLetterBatch: Sendable {
    /// `nil` if none of the records needs a letter.
    var batch: RecordBatch?
    /// Whether it is one letter that, whole and uncompressed, may exceed the target's limit.
    var isOversized = false
    private(set) var settled: [ShareUpdate] = []
    /// By the first offset of an unreadable batch, the note with which later letters point to its
    /// bytes.
    var preserved: [Offset: String] = [:]
    private(set) var incidents: [DeadLetterIncident: (firstOffset: Offset, count: Int)] = [:]

    mutating func settle(_ offset: Offset, as outcome: ShareUpdate.Outcome) {
        guard let last = settled.last, last.offsets.upperBound == offset, last.outcome == outcome
        else { return settled.append(ShareUpdate(offset..<offset + 1, outcome)) }
        settled[settled.count - 1].offsets = last.offsets.lowerBound..<offset + 1
    }

    mutating func count(_ incident: DeadLetterIncident, at offset: Offset) {
        incidents[incident, default: (offset, 0)].count += 1
    }
}
