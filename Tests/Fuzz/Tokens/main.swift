import Bytes
import FuzzDriver

FuzzProgram.run(seeds: TokenSeeds.all) { bytes in
    var input = FuzzInput(bytes)
    let mode = input.byte() % 6
    let text = input.rest().array
    switch mode {
    case 0: TokenChecks.token(text)
    case 1: TokenChecks.keySet(text)
    case 2: TokenChecks.header(text)
    case 3: TokenChecks.claims(text)
    case 4: TokenChecks.groups(text)
    default: TokenChecks.provider(text)
    }
}
