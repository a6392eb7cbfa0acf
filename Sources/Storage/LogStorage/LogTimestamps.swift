import KafkaProtocol

/// Narrows timestamp searches with a log's in-memory state, without reading a file.
struct LogTimestamps {
    let segments: [Segment]
    let tail: BatchWindow
    let epochs: LeaderEpochs
    let logStart: Offset

    func lookUp(_ timestamp: Int64, from offset: Offset) -> TimeLookup {
        let start = max(offset, logStart)
        let first = tail.firstOffset ?? Offset(.max)
        let older = segments.filter {
            $0.maxTimestamp >= timestamp && $0.nextOffset > start
                && max($0.baseOffset, start) < first
        }
        return TimeLookup(
            segments: older,
            epochs: epochs,
            batch: tail.firstBatch(from: start, reaching: timestamp),
            timestamp: timestamp,
            start: start
        )
    }

    func lookUpLargest() -> LargestTimestampLookup {
        let start = logStart
        let cutBatch = tail.firstBatch(from: start, reaching: .min)
            .flatMap { $0.baseOffset < start ? $0 : nil }
        let whole = segments.lazy.filter { $0.baseOffset >= start }.map(\.maxTimestamp).max()
        let inMemory = tail.batchOfMaxTimestamp(from: cutBatch?.nextOffset ?? start)?.maxTimestamp
        return LargestTimestampLookup(
            known: max(whole ?? RecordBatch.noTimestamp, inMemory ?? RecordBatch.noTimestamp),
            segment: segments.first { $0.baseOffset < start && start < $0.nextOffset },
            epochs: epochs,
            batch: cutBatch,
            start: start
        )
    }

    var largestStated: TimeLookup.Found? {
        var best: TimeLookup.Found?
        for segment in segments where segment.nextOffset > logStart {
            if segment.maxTimestamp >= 0, segment.maxTimestamp > best?.timestamp ?? -1 {
                best = .init(offset: segment.maxTimestampOffset, timestamp: segment.maxTimestamp)
            }
        }
        if let batch = tail.batchOfMaxTimestamp(from: logStart),
            batch.maxTimestamp > best?.timestamp ?? -1
        {
            best = .init(offset: batch.lastOffset, timestamp: batch.maxTimestamp)
        }
        return best
    }
}

extension PartitionLog {
    /// A search for the first record with at least that timestamp, at `offset` or later.
    package func lookUp(timestamp: Int64, from offset: Offset = .zero) -> TimeLookup {
        timestamps.lookUp(timestamp, from: offset)
    }

    /// A search for the largest timestamp that leaves deleted records out.
    package func lookUpLargestTimestamp() -> LargestTimestampLookup { timestamps.lookUpLargest() }

    /// The largest timestamp that a header states, and the last offset of its batch.
    ///
    /// The record itself may lie below the log's start.
    package var maxTimestamp: TimeLookup.Found? { timestamps.largestStated }

    private var timestamps: LogTimestamps {
        LogTimestamps(segments: segments, tail: tail, epochs: epochs, logStart: visibleStartOffset)
    }
}
