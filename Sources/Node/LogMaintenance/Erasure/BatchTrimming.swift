import KafkaProtocol

extension RecordBatch {
    /// The batch without its records below `start`; `nil` if it has none.
    ///
    /// As after compaction, offsets, the sequence and the other records stay. It may decompress.
    package func trimmed(before start: Offset) throws(InvalidBatch) -> RecordBatch? {
        guard baseOffset < start, !isGap else { return nil }
        let decoder = RecordDecoder()
        defer { extendLifetime(decoder) }
        let records = try BatchRecords(self, decoder: decoder)
        guard records.firstOffset(where: { $0.offset < start }) != nil else { return nil }
        return records.removing { $0.offset < start }
    }
}
