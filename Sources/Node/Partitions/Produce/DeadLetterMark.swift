import KafkaProtocol

extension RecordBatch {
    /// The base sequence of the broker's batches of dead letters, which have no producer.
    ///
    /// Clients ignore a negative one. Unlike a header, no producer can send it.
    package static let deadLetterSequence: Int32 = -1191

    package var holdsDeadLetters: Bool { baseSequence == Self.deadLetterSequence }
}

extension RecordRules {
    /// The writer of dead letters has applied the topic's size limit to their jobs, and set the time.
    func adapted(to batch: RecordBatch) -> RecordRules {
        guard batch.holdsDeadLetters else { return self }
        var rules = self
        rules.maxBatchBytes = Self.longestBatch
        if timestamps != nil { rules.timestamps = .min ... .max }
        return rules
    }
}
