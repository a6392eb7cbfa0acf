import Platform

/// The part of a recovery point that one request has verified.
package struct VerificationStep: Sendable, Equatable {
    package struct Records: Sendable, Equatable {
        package let topic: String
        package let partition: Int32
        package let offsets: Range<Int64>

        package init(topic: String, partition: Int32, offsets: Range<Int64>) {
            self.topic = topic
            self.partition = partition
            self.offsets = offsets
        }

        fileprivate var json: JSONValue {
            .object([
                "topic": .string(topic), "partition": .integer(partition),
                "start_offset": .integer(offsets.lowerBound),
                "end_offset": .integer(offsets.upperBound),
            ])
        }
    }

    /// An object that is missing or damaged, and the records that the point has in it.
    package struct Defect: Sendable, Equatable {
        package let error: String
        package let records: [Records]

        package init(error: String, records: [Records]) {
            self.error = error
            self.records = records
        }
    }

    /// `nil` if the point's root, metadata or parts cannot be read.
    package var point: RecoveryPointSummary?
    package var objects = 0
    package var byteCount = 0
    /// The position of the next step; `nil` after the last.
    package var next: Int?
    package var defects: [Defect] = []

    package init() {}

    private static let maxRecordsPerDefect = 100

    fileprivate func json(for caller: AdminCaller) -> JSONValue {
        let defects = defects.map { defect -> JSONValue in
            let visible = defect.records.filter { caller.mayDescribe(topic: $0.topic) }
            let records = visible.prefix(Self.maxRecordsPerDefect).map(\.json)
            return .object(["error": .string(defect.error), "records": .array(records)])
        }
        return .object([
            "point": point?.json(for: caller) ?? .null, "objects": .integer(objects),
            "bytes": .integer(byteCount), "next": .optional(next), "problems": .array(defects),
        ])
    }
}

package enum VerificationOutcome: Sendable, Equatable {
    case checked(VerificationStep)
    case unknownPoint
    case noStore
    case failed(reason: String)

    func response(to caller: AdminCaller) -> AdminResponse {
        switch self {
        case .checked(let step): .json(step.json(for: caller))
        case .unknownPoint:
            .error(404, "no such recovery point, or it has expired; see `chronik backup list`")
        case .noStore: ConsoleError.noStore.response
        case .failed(let reason): .error(503, reason)
        }
    }
}
