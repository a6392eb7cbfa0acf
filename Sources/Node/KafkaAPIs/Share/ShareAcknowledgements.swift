import KafkaMessages
import KafkaProtocol
import Platform
import ShareDelivery

/// The acknowledgement of a range of offsets in ShareFetch or ShareAcknowledge.
protocol AcknowledgementBatch {
    var firstOffset: Int64 { get }
    var lastOffset: Int64 { get }
    /// One for the whole range, or one per offset.
    var acknowledgeTypes: [Int8] { get }
}

extension ShareFetchRequest.AcknowledgementBatch: AcknowledgementBatch {}
extension ShareAcknowledgeRequest.AcknowledgementBatch: AcknowledgementBatch {}

/// The acknowledgements of one request, by partition.
struct ShareAcknowledgements {
    private(set) var partitions: [SharePartitionID] = []
    private(set) var parsed: [Result<[Acknowledgement], ShareError>] = []
    private var indices: [SharePartitionID: Int] = [:]
    private let allowsRenewal: Bool

    /// `allowsRenewal`: the request says that it renews locks.
    init(allowsRenewal: Bool) { self.allowsRenewal = allowsRenewal }

    mutating func add(_ batches: [some AcknowledgementBatch], for id: SharePartitionID) {
        if let index = indices[id] {
            return parsed[index] = .failure(Self.invalid("a partition is acknowledged twice"))
        }
        indices[id] = partitions.count
        partitions.append(id)
        parsed.append(Result { () throws(ShareError) in try parse(batches) })
    }

    private func parse(
        _ batches: [some AcknowledgementBatch]
    ) throws(ShareError) -> [Acknowledgement] {
        var all: [Acknowledgement] = []
        for batch in batches {
            let (first, last) = (Offset(batch.firstOffset), Offset(batch.lastOffset))
            let types = batch.acknowledgeTypes
            guard first >= all.last?.offsets.upperBound ?? 0, first <= last, last < .max else {
                throw Self.invalid("the acknowledged ranges must ascend and not overlap")
            }
            guard types.count == 1 || Int64(types.count - 1) == last - first else {
                throw Self.invalid("a range needs one acknowledge type, or one per offset")
            }
            var start = first
            for type in types {
                guard let kind = Acknowledgement.Kind(rawValue: type),
                    kind != .renew || allowsRenewal
                else {
                    throw Self.invalid("the acknowledge type \(type) is not valid in this request")
                }
                let end = types.count == 1 ? last + 1 : start + 1
                if let run = all.last, run.kind == kind, run.offsets.upperBound == start {
                    all[all.count - 1].offsets = run.offsets.lowerBound..<end
                } else {
                    all.append(Acknowledgement(start..<end, kind))
                }
                start = end
            }
        }
        return all
    }

    private static func invalid(_ message: String) -> ShareError {
        ShareError(.invalidRequest, message)
    }
}
