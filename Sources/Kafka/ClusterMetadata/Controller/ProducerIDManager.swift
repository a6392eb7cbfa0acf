import KafkaProtocol

/// Reserves ranges of producer ids; no id is ever reserved twice.
package enum ProducerIDManager {
    /// How many ids a broker gets at once.
    private static let blockSize: Int64 = 1_000
    /// A margin for the source's producers that have not written to any mirrored partition.
    private static let sourceGap: Int64 = 1 << 20
    /// A source's higher ids are not from a counter; following them would leave none for this cluster.
    private static let maxSourceID: Int64 = 1 << 60

    /// A block of ids for a broker to assign.
    static func allocate(
        to broker: NodeID,
        epoch: BrokerEpoch,
        in draft: inout MetadataDraft
    ) throws(MetadataError) -> Range<Int64> {
        _ = try draft.image.registry.registeredBroker(broker, epoch: epoch)
        guard draft.image.nextProducerID <= Int64.max - blockSize else {
            throw .init(.unknownServerError, "no producer ids are left")
        }
        return reserve(blockSize, in: &draft)
    }

    package static func reserve(_ count: Int64, in draft: inout MetadataDraft) -> Range<Int64> {
        let first = draft.image.nextProducerID
        draft.add([.producerIDs(next: first + count)])
        return first..<first + count
    }

    /// Keeps this cluster's ids above one that a link has seen on its source.
    static func raise(above id: Int64, in draft: inout MetadataDraft) {
        guard (draft.image.links.producerIDFloor..<Int64.max).contains(id), id < maxSourceID
        else { return }
        let floor = id + sourceGap
        draft.add([.producerIDs(next: floor), .link(.producerIDFloor(floor))])
    }
}
