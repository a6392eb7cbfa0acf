import KafkaProtocol

/// Pairs the transactional records of one log with the markers that end them.
///
/// It shares no code with the broker's own derivation, which it is there to check.
struct MarkerMatcher {
    /// The marker is `nil` while none has followed.
    typealias Record = (entry: HistoryEvent.Entry, marker: TransactionMarker.Outcome?)

    /// In the order of their offsets.
    private(set) var records: [Record] = []
    /// By producer id, the indexes of the records that wait for a marker.
    private var open: [Int64: [Int]] = [:]

    mutating func add(_ entry: HistoryEvent.Entry, producerID: Int64) {
        open[producerID, default: []].append(records.count)
        records.append((entry, nil))
    }

    mutating func add(_ marker: TransactionMarker) {
        for index in open.removeValue(forKey: marker.producer.id) ?? [] {
            records[index].marker = marker.outcome
        }
    }
}
