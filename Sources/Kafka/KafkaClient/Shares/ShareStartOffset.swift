import KafkaMessages

extension DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition {
    /// Where the group starts; `nil` if it has not started in the partition.
    ///
    /// In a partition that never had a record, Chronik sends no offset, like Kafka, but a lag of 0.
    package var start: Int64? { startOffset >= 0 ? startOffset : lag == 0 ? 0 : nil }
}
