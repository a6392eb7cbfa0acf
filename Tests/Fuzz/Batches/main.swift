import FuzzDriver

FuzzProgram.run(seeds: BatchSeeds.all) { bytes in
    var input = FuzzInput(bytes)
    let choice = input.byte()
    switch choice & 3 {
    case 0: SentBatch.check(input.rest(), variant: choice >> 2)
    case 1: SentBatch.check(Checksums.corrected(input.rest()), variant: choice >> 2)
    case 2: BatchChain.check(input.rest())
    default: BuiltBatch.check(&input)
    }
}
