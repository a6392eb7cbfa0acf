import KafkaProtocol

extension RecordBatch {
    /// The base sequence that marks the broker's batches of dead letters, which have no producer.
    ///
    /// Clients ignore a negative sequence. Unlike a header, a producer cannot forge it.
    package static let deadLetterSequence: Int32 = -1191

    package var holdsDeadLetters: Bool { baseSequence == Self.deadLetterSequence }
}

extension RecordRules {
    /// Relaxes the rules for dead letters, whose writer has already applied the topic's size limit
    /// to their jobs and set the time.
    func adapted(to batch: RecordBatch) -> RecordRules {
        guard batch.holdsDeadLetters else { return self }
        var rules = self
        rules.maxBatchBytes = Self.longestBatch
        if timestamps != nil { rules.timestamps = .min ... .max }
        return rules
    }
}
