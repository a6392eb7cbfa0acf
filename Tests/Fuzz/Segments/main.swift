import FuzzDriver

FuzzProgram.run(seeds: SegmentSeeds.all) { bytes in
    var input = FuzzInput(bytes)
    switch Parser.allCases[Int(input.byte()) % Parser.allCases.count] {
    case .checkpoint: ForgedCheckpoint.check(&input)
    case .compaction: CompactionDecisions.check(&input)
    case .segment: DamagedSegment.check(&input)
    case .snapshot: ForgedSnapshot.check(&input)
    case .batch:
        var copy = input
        ThinnedBatch.check(&input)
        LetteredBatch.check(&copy)
    case .aborted: ForgedAbortedFile.check(&input)
    case .eviction: ForgedEviction.check(&input)
    case .shares: ForgedShareCommands.check(&input)
    case .hiding: ForgedHiding.check(&input)
    case .remoteLog: UploadDecisions.check(&input)
    case .extent: ForgedExtent.check(&input)
    case .recoveryRoot: ForgedRecoveryPoint.checkRoot(&input)
    case .recoveryPart: ForgedRecoveryPoint.checkPart(&input)
    case .manifest: ForgedRecoveryPoint.checkManifest(&input)
    }
}
