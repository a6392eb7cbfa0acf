import Bytes
import KafkaProtocol
import LogStorage
import Platform

/// The batches of one or more partitions that go into one object; built on a worker.
struct PackedUpload: Sendable {
    struct Part: Sendable {
        let plan: UploadPlan
        let batches: LocalBatches
        let cleanedThrough: Offset
        /// No batch that begins here or later is taken; `nil` if all are.
        var end: Offset?
    }

    struct Outcome: Sendable {
        /// `nil` if the object was full, or no new batch could be read.
        var extent: RemoteExtent?
        /// Why reading ended early.
        var error: (any Error)?
    }

    let name: ObjectName
    /// The object ends with the batch that takes it to this size.
    let maxBytes: Int
    let blockBytes: Int
    let now: ClusterTime
    var parts: [Part] = []

    /// One outcome per part, and no body unless one of them has an extent; blocks.
    func build() -> (outcomes: [Outcome], body: ObjectBody?) {
        var builder = ObjectBuilder(name: name, blockBytes: blockBytes)
        var outcomes = parts.map { _ in Outcome() }
        for (index, part) in parts.enumerated() where builder.byteCount < maxBytes {
            var batches: [RecordBatch] = []
            var left = maxBytes - builder.byteCount
            do {
                try part.batches.forEach { batch in
                    batches.append(batch)
                    left -= batch.bytes.count
                    if let end = part.end, batch.nextOffset >= end { return false }
                    return left > 0 || batch.nextOffset <= part.plan.firstNew
                }
            } catch {
                outcomes[index].error = error
            }
            guard let last = batches.last, last.nextOffset > part.plan.firstNew else { continue }
            var extent = builder.add(batches, uploaded: now)
            // A gap may begin below the start, where the bucket's records are not the cleaned ones.
            if batches[0].isGap { extent.offsets = part.plan.start..<last.nextOffset }
            extent.cleanedThrough = part.cleanedThrough
            outcomes[index].extent = extent
        }
        return (outcomes, builder.byteCount > 0 ? builder.finish() : nil)
    }
}
